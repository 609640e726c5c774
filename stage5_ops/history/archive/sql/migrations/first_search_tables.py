"""The part of the first migration for searches in output and for a job's year."""

import sqlalchemy as sa
from alembic import op

from stage5_ops.history.archive.sql.search import text_index

ROW_ID = sa.BigInteger().with_variant(sa.Integer(), "sqlite")
TEXT = sa.Text().with_variant(sa.Text(collation="C"), "postgresql")


def create() -> None:
    """Create the tables. `tasks` and `runs` exist, and are empty."""
    op.create_table(
        "output_texts",
        sa.Column("id", ROW_ID, primary_key=True, autoincrement=False),
        sa.Column("task", ROW_ID, sa.ForeignKey("tasks.id", ondelete="CASCADE"), nullable=False),
        sa.Column("attempt", sa.Integer, nullable=False),
        sa.Column("words", TEXT, nullable=False),
        sa.Column("excerpt", sa.LargeBinary, nullable=False),
    )
    op.create_index("output_texts_key", "output_texts", ["task", "attempt"], unique=True)
    if op.get_bind().dialect.name == "postgresql":
        # Searches read the words of many rows, so these stay in the row. The excerpt is compressed already.
        op.execute("ALTER TABLE output_texts ALTER words SET STORAGE MAIN, ALTER excerpt SET STORAGE EXTERNAL")
    text_index.create(op.get_bind())
    _create_run_totals()


def _create_run_totals() -> None:
    """Create the sums of `runs`, and the triggers that keep them; see run_totals.py."""
    sums = ("succeeded", "failed", "cancelled", "succeeded_ms")
    op.create_table(
        "run_totals",
        sa.Column("job", TEXT, primary_key=True),
        sa.Column("slot", sa.BigInteger, primary_key=True, autoincrement=False),
        *(sa.Column(name, sa.BigInteger, nullable=False) for name in sums),
        sqlite_with_rowid=False,
    )
    add, remove = (_ADD.format(row=row, sign=sign) for row, sign in (("new", 1), ("old", -1)))
    remove += _DROP_EMPTY
    if op.get_bind().dialect.name == "sqlite":
        for event, body in (("INSERT", add), ("UPDATE", remove + add), ("DELETE", remove)):
            op.execute(f"CREATE TRIGGER run_totals_{event.lower()} AFTER {event} ON runs BEGIN {body} END")
        return
    body = f"IF TG_OP <> 'INSERT' THEN {remove} END IF; IF TG_OP <> 'DELETE' THEN {add} END IF; RETURN NULL;"
    op.execute(f"CREATE FUNCTION run_totals_change() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN {body} END $$")
    op.execute(
        "CREATE TRIGGER run_totals AFTER INSERT OR UPDATE OR DELETE ON runs"
        " FOR EACH ROW EXECUTE FUNCTION run_totals_change()"
    )


_ADD = """
INSERT INTO run_totals SELECT {row}.job, {row}.created_ms / 900000,
    CASE {row}.status WHEN 'SUCCESS' THEN {sign} ELSE 0 END,
    CASE {row}.status WHEN 'FAILED' THEN {sign} ELSE 0 END,
    CASE {row}.status WHEN 'CANCELLED' THEN {sign} ELSE 0 END,
    CASE {row}.status WHEN 'SUCCESS' THEN {sign} * coalesce({row}.finished_ms - {row}.started_ms, 0) ELSE 0 END
WHERE {row}.job IS NOT NULL
ON CONFLICT (job, slot) DO UPDATE SET
    succeeded = run_totals.succeeded + excluded.succeeded,
    failed = run_totals.failed + excluded.failed,
    cancelled = run_totals.cancelled + excluded.cancelled,
    succeeded_ms = run_totals.succeeded_ms + excluded.succeeded_ms;
"""
_DROP_EMPTY = """
DELETE FROM run_totals WHERE job = old.job AND slot = old.created_ms / 900000
    AND succeeded + failed + cancelled = 0;
"""
