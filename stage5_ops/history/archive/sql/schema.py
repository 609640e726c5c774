"""The tables of the archive. A change needs a migration; a test compares the two.

`task_bodies` has each task as Redis had it. The other columns are derived from that, for lists and filters. No column
uses a sequence, so a copy of all rows is a complete copy.
"""

import sqlalchemy as sa
from sqlalchemy import BigInteger, Column, Index, Integer, LargeBinary, Table

from stage5_ops.history.archive.sql.columns import ROW_ID, SafeText

metadata = sa.MetaData()


def _text(name: str, *, primary_key: bool = False, nullable: bool = False) -> Column[str]:
    return Column(name, SafeText, primary_key=primary_key, nullable=nullable)


def _number(name: str, *, primary_key: bool = False, nullable: bool = False) -> Column[int]:
    return Column(name, BigInteger, primary_key=primary_key, nullable=nullable, autoincrement=False)


def _task() -> Column[int]:
    return Column("task", ROW_ID, sa.ForeignKey("tasks.id", ondelete="CASCADE"), primary_key=True, autoincrement=False)


def _project() -> Column[str]:
    """Return the column that migrations/project_columns.py adds. It is '' for `default`."""
    return Column("project", SafeText, nullable=False, server_default="")


def _partial(name: str, first: str, *others: str) -> Index:
    """Return an index of the rows that have a value in its first column."""
    where = sa.text(f"{first} IS NOT NULL")
    return Index(name, first, *others, sqlite_where=where)


def create_index(index: Index, connection: sa.Connection) -> None:
    """Create an index of this module. Its `sqlite_where` holds for PostgreSQL too.

    `postgresql_where` would load SQLAlchemy's dialect for PostgreSQL in every task-manager.
    """
    index.dialect_options[connection.dialect.name]["where"] = index.dialect_options["sqlite"]["where"]
    index.create(connection)


properties = Table("properties", metadata, _text("name", primary_key=True), _text("value"))
"""Facts about the archive itself, like its `id`."""

tasks = Table(
    "tasks",
    metadata,
    Column("id", ROW_ID, primary_key=True, autoincrement=False),
    _text("task_id"),
    _number("created_ms"),
    _number("ended_ms"),
    _number("revision"),
    _text("status"),
    _text("type"),
    _text("name"),
    _text("folded"),  # Name, id and function in lower case, which the two databases would compute differently.
    _text("agent"),
    _text("job", nullable=True),
    _text("workflow", nullable=True),
    _text("prefix", nullable=True),  # Of its objects, if it has any.
    _number("protected_ms", nullable=True),  # When it was last read for a retry.
    _project(),
    Index("tasks_key", "task_id", "created_ms", unique=True),
    Index("tasks_by_creation", "created_ms", "task_id"),
    Index("tasks_by_status", "status", "ended_ms", "task_id"),
    Index("tasks_by_project", "project", "created_ms", "task_id"),
    Index("tasks_by_project_status", "project", "status", "ended_ms", "task_id", "created_ms"),
    Index("tasks_by_job", "job", "created_ms", "task_id"),
    _partial("tasks_by_job_status", "job", "status", "ended_ms", "task_id"),
    Index("tasks_by_agent", "agent", "created_ms", "task_id"),
    Index("tasks_by_agent_status", "agent", "status", "ended_ms", "task_id"),
    Index("tasks_by_type", "type"),
    Index("tasks_by_name", "name"),
    _partial("tasks_by_workflow", "workflow", "created_ms"),
    _partial("tasks_by_prefix", "prefix"),
)
"""The migration also indexes the trigrams of `folded`, as `task_names`; see lists/finding.py."""

task_bodies = Table("task_bodies", metadata, _task(), Column("body", LargeBinary, nullable=False))
"""The hash and the history. They are apart from `tasks`, so that filters read few pages."""

task_tags = Table(
    "task_tags",
    metadata,
    _task(),
    _text("tag", primary_key=True),
    Index("task_tags_by_tag", "tag", "task"),
    sqlite_with_rowid=False,
)
"""The tags of each task, and things that no tag can look like: its bundle, parameters and run (run_numbers.py)."""

outputs = Table(
    "outputs",
    metadata,
    _task(),
    Column("attempt", Integer, primary_key=True, autoincrement=False),
    _number("size"),
    _text("key"),
    Column("data", LargeBinary, nullable=False),
)

output_texts = Table(
    "output_texts",
    metadata,
    Column("id", ROW_ID, primary_key=True, autoincrement=False),
    Column("task", ROW_ID, sa.ForeignKey("tasks.id", ondelete="CASCADE"), nullable=False),
    Column("attempt", Integer, nullable=False),
    _text("words"),
    Column("excerpt", LargeBinary, nullable=False),
    Index("output_texts_key", "task", "attempt", unique=True),
)
"""What searches in output read; see text_index.py."""

task_counts = Table(
    "task_counts",
    metadata,
    _text("status", primary_key=True),
    _number("day", primary_key=True),
    _number("tasks"),
)
"""How many rows of `tasks` got a status on each day since 1970. The status '' counts them by their creation."""

workflows = Table(
    "workflows",
    metadata,
    _text("workflow_id", primary_key=True),
    _number("created_ms", primary_key=True),
    _number("revision"),
    _text("job", nullable=True),
    Column("body", LargeBinary, nullable=False),
    _project(),
    Index("workflows_by_project", "project", "created_ms", "workflow_id"),
    Index("workflows_by_creation", "created_ms", "workflow_id"),
)

runs = Table(
    "runs",
    metadata,
    _text("run", primary_key=True),
    _number("created_ms", primary_key=True),
    _text("job", nullable=True),
    _text("schedule", nullable=True),
    _text("status"),
    _number("started_ms", nullable=True),
    _number("finished_ms", nullable=True),
    _project(),
    _number("waited_ms", nullable=True),  # For people, between start and end. NULL for nearly all runs.
    _partial("runs_by_project", "job", "project", "created_ms"),
    _partial("runs_by_job", "job", "created_ms", "run", "status", "started_ms", "finished_ms"),
    _partial("runs_by_schedule", "schedule", "created_ms", "run"),
    sqlite_with_rowid=False,
)
"""The tasks and workflows that are runs of a job or schedule. See ArchivedRun."""

_HAS_WAITED = sa.text("waited_ms IS NOT NULL")
runs_with_waits = Index(
    "runs_with_waits",
    runs.c.job,
    runs.c.status,
    runs.c.created_ms,
    runs.c.waited_ms,
    sqlite_where=_HAS_WAITED,
)

jobs = Table("jobs", metadata, _text("job", primary_key=True))
"""The values of `tasks.job`."""

audit = Table(
    "audit",
    metadata,
    _number("at_ms", primary_key=True),
    _number("number", primary_key=True),
    _text("verb"),
    _text("noun"),  # The verb up to its first dot.
    _text("user_name"),
    Column("body", LargeBinary, nullable=False),
    Index("audit_by_noun", "noun", "at_ms", "number"),
    Index("audit_by_user", "user_name", "at_ms", "number"),
)

audit_subjects = Table(
    "audit_subjects",
    metadata,
    _number("at_ms", primary_key=True),
    _number("number", primary_key=True),
    _text("subject", primary_key=True),
    sa.ForeignKeyConstraint(["at_ms", "number"], ["audit.at_ms", "audit.number"], ondelete="CASCADE"),
    Index("audit_subjects_by_subject", "subject", "at_ms", "number"),
    sqlite_with_rowid=False,
)

deleted_tasks = Table(
    "deleted_tasks", metadata, _text("task_id", primary_key=True), _number("created_ms", primary_key=True)
)
"""Tasks whose rows are deleted, and whose objects are still to be deleted."""
