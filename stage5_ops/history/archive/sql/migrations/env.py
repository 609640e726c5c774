"""Alembic runs this file to migrate. It works in the transaction of `migrate`."""

from alembic import context

# The name that Alembic gives this file. An ordinary import must do nothing.
if __name__ == "env_py":
    context.configure(**context.config.attributes)
    context.run_migrations()
