"""Internal. Finds tasks by a part of their name or id, with the trigram index that the first migration creates."""

import sqlalchemy as sa

from stage5_ops.history.archive.sql.columns import safe_text
from stage5_ops.history.archive.sql.schema import tasks

MAX_TRIGRAMS = 12
"""More of them would hardly narrow the candidates."""


def candidates(dialect: str, part: str) -> sa.Select[int] | None:
    """Return the ids of the rows that may contain the text, or None if it is too short for the index."""
    text = safe_text(part.casefold())
    trigrams = list(dict.fromkeys(text[at : at + 3] for at in range(len(text) - 2)))
    if not trigrams:
        return None
    # From the end, where the ids of a schedule's runs differ.
    trigrams = trigrams[:: -((len(trigrams) - 1) // MAX_TRIGRAMS + 1)]
    if dialect == "sqlite":
        index = sa.table("task_names", sa.column("rowid", sa.Integer), sa.column("task_names"))
        words = " ".join('"{}"'.format(one.replace('"', '""')) for one in trigrams)
        return sa.select(index.c.rowid).where(index.c.task_names.op("MATCH")(words))
    wanted = sa.literal(trigrams, sa.ARRAY(sa.Text))
    return sa.select(tasks.c.id).where(sa.func.dts_name_trigrams(tasks.c.folded).op("@>")(wanted))
