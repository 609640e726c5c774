"""Creates the first tables."""

from typing import Any

import sqlalchemy as sa
from alembic import op

from stage5_ops.history.archive.sql.migrations import first_search_tables

revision = "0001"
down_revision = None

TEXT = sa.Text().with_variant(sa.Text(collation="C"), "postgresql")
NUMBER, BYTES = sa.BigInteger(), sa.LargeBinary()
ROW_ID = sa.BigInteger().with_variant(sa.Integer(), "sqlite")


def upgrade() -> None:
    """Create all tables in an empty database."""
    _table("properties", ["name"], _columns(TEXT, "name", "value"))
    _tasks()
    _name_index()
    _runs()
    _audit()
    first_search_tables.create()
    _table("deleted_tasks", ["task_id", "created_ms"], _columns(TEXT, "task_id") + _columns(NUMBER, "created_ms"))


def _tasks() -> None:
    columns = (
        _columns(ROW_ID, "id") + _columns(TEXT, "task_id") + _columns(NUMBER, "created_ms", "ended_ms", "revision")
    )
    columns += _columns(TEXT, "status", "type", "name", "folded", "agent")
    columns += _columns(TEXT, "job", "workflow", "prefix", nullable=True)
    columns += _columns(NUMBER, "protected_ms", nullable=True)
    _table("tasks", ["id"], columns)
    op.create_index("tasks_key", "tasks", ["task_id", "created_ms"], unique=True)
    op.create_index("tasks_by_creation", "tasks", ["created_ms", "task_id"])
    op.create_index("tasks_by_status", "tasks", ["status", "ended_ms", "task_id"])
    op.create_index("tasks_by_job", "tasks", ["job", "created_ms", "task_id"])
    _partial_index("tasks_by_job_status", "tasks", ["job", "status", "ended_ms", "task_id"])
    op.create_index("tasks_by_agent", "tasks", ["agent", "created_ms", "task_id"])
    op.create_index("tasks_by_agent_status", "tasks", ["agent", "status", "ended_ms", "task_id"])
    op.create_index("tasks_by_type", "tasks", ["type"])
    op.create_index("tasks_by_name", "tasks", ["name"])
    _partial_index("tasks_by_workflow", "tasks", ["workflow", "created_ms"])
    _partial_index("tasks_by_prefix", "tasks", ["prefix"])
    _table("task_bodies", ["task"], _task() + _columns(BYTES, "body"))
    _table("task_tags", ["task", "tag"], _task() + _columns(TEXT, "tag"), rowid=False)
    op.create_index("task_tags_by_tag", "task_tags", ["tag", "task"])
    columns = _task() + _columns(sa.Integer(), "attempt") + _columns(NUMBER, "size") + _columns(TEXT, "key")
    _table("outputs", ["task", "attempt"], columns + _columns(BYTES, "data"))
    if op.get_bind().dialect.name == "postgresql":
        # It is compressed already.
        op.execute("ALTER TABLE outputs ALTER data SET STORAGE EXTERNAL")
    _table("task_counts", ["status", "day"], _columns(TEXT, "status") + _columns(NUMBER, "day", "tasks"))


def _name_index() -> None:
    """Index the trigrams of `tasks.folded`."""
    if op.get_bind().dialect.name == "sqlite":
        op.execute(
            "CREATE VIRTUAL TABLE task_names USING fts5(folded, content=tasks, content_rowid=id, "
            "tokenize='trigram case_sensitive 1', detail=none, columnsize=0)"
        )
        add = "INSERT INTO task_names (rowid, folded) VALUES (new.id, new.folded);"
        remove = "INSERT INTO task_names (task_names, rowid, folded) VALUES ('delete', old.id, old.folded);"
        op.execute(f"CREATE TRIGGER task_names_insert AFTER INSERT ON tasks BEGIN {add} END")
        op.execute(f"CREATE TRIGGER task_names_delete AFTER DELETE ON tasks BEGIN {remove} END")
        changed = "AFTER UPDATE OF folded ON tasks WHEN old.folded != new.folded"
        op.execute(f"CREATE TRIGGER task_names_update {changed} BEGIN {remove} {add} END")
        return
    # Unlike pg_trgm, this needs no extension and finds Chinese in any locale. The cost makes the planner use the index.
    op.execute(
        "CREATE FUNCTION dts_name_trigrams(text) RETURNS text[] LANGUAGE sql IMMUTABLE STRICT COST 100000 "
        "AS 'SELECT ARRAY(SELECT substr($1, n, 3) FROM generate_series(1, length($1) - 2) n)'"
    )
    op.execute("CREATE INDEX task_names ON tasks USING gin (dts_name_trigrams(folded))")
    # ANALYZE would call the function for each row of its sample.
    op.execute("ALTER INDEX task_names ALTER COLUMN 1 SET STATISTICS 0")


def _runs() -> None:
    columns = _columns(TEXT, "workflow_id") + _columns(NUMBER, "created_ms", "revision")
    columns += _columns(TEXT, "job", nullable=True) + _columns(BYTES, "body")
    _table("workflows", ["workflow_id", "created_ms"], columns)
    op.create_index("workflows_by_creation", "workflows", ["created_ms", "workflow_id"])
    columns = _columns(TEXT, "run") + _columns(NUMBER, "created_ms") + _columns(TEXT, "job", "schedule", nullable=True)
    columns += _columns(TEXT, "status") + _columns(NUMBER, "started_ms", "finished_ms", nullable=True)
    _table("runs", ["run", "created_ms"], columns, rowid=False)
    _partial_index("runs_by_job", "runs", ["job", "created_ms", "run", "status", "started_ms", "finished_ms"])
    _partial_index("runs_by_schedule", "runs", ["schedule", "created_ms", "run"])
    _table("jobs", ["job"], _columns(TEXT, "job"))


def _audit() -> None:
    key = ["at_ms", "number"]
    _table("audit", key, _columns(NUMBER, *key) + _columns(TEXT, "verb", "noun", "user_name") + _columns(BYTES, "body"))
    op.create_index("audit_by_noun", "audit", ["noun", *key])
    op.create_index("audit_by_user", "audit", ["user_name", *key])
    entry = sa.ForeignKeyConstraint(key, ["audit.at_ms", "audit.number"], ondelete="CASCADE")
    columns = [*_columns(NUMBER, *key), *_columns(TEXT, "subject"), entry]
    _table("audit_subjects", [*key, "subject"], columns, rowid=False)
    op.create_index("audit_subjects_by_subject", "audit_subjects", ["subject", *key])


def _table(name: str, key: list[str], columns: list[Any], *, rowid: bool = True) -> None:
    op.create_table(name, *columns, sa.PrimaryKeyConstraint(*key), sqlite_with_rowid=rowid)


def _columns(type_: sa.types.TypeEngine[Any], *names: str, nullable: bool = False) -> list[Any]:
    return [sa.Column(name, type_, nullable=nullable, autoincrement=False) for name in names]


def _task() -> list[Any]:
    return [*_columns(ROW_ID, "task"), sa.ForeignKeyConstraint(["task"], ["tasks.id"], ondelete="CASCADE")]


def _partial_index(name: str, table: str, columns: list[str]) -> None:
    where = sa.text(f"{columns[0]} IS NOT NULL")
    op.create_index(name, table, columns, sqlite_where=where, postgresql_where=where)
