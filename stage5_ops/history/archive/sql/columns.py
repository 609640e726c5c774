"""Column types and functions that behave the same in SQLite and PostgreSQL."""

import re
from typing import Any

import sqlalchemy as sa
from sqlalchemy.ext.compiler import compiles
from sqlalchemy.sql.compiler import SQLCompiler
from sqlalchemy.sql.functions import FunctionElement

ROW_ID = sa.BigInteger().with_variant(sa.Integer(), "sqlite")
"""In SQLite, only a primary key of the type INTEGER is the row's own id."""
LAST_CHARACTER = "\U0010ffff"

_REFUSED = re.compile("[\0\ud800-\udfff]")
_PRIVATE = 0x100000
"""The start of Unicode's last plane, which is for private use."""


def safe_text(text: str) -> str:
    """Replace NUL and surrogates, which databases refuse, each by a private character of its own."""
    if text.isascii() and "\0" not in text:
        return text
    return _REFUSED.sub(lambda found: chr(_PRIVATE + ord(found[0])), text)


class SafeText(sa.TypeDecorator[str]):
    """Text that sorts by its bytes, as in Redis. It accepts any string, but returns it as `safe_text` left it."""

    impl = sa.Text
    cache_ok = True

    def process_bind_param(self, value: str | None, dialect: sa.Dialect) -> str | None:
        return value and safe_text(value)


@compiles(SafeText, "postgresql")
def _sorted_by_bytes(_type: SafeText, _compiler: object, **_options: Any) -> str:
    return 'TEXT COLLATE "C"'


class Position(FunctionElement[int]):
    """Position(text, part): where the part begins, from 1 on, or 0. Unlike LIKE, it never ignores case."""

    type = sa.Integer()
    inherit_cache = True


@compiles(Position)
def _position(element: Position, compiler: SQLCompiler, **options: Any) -> str:
    name = "instr" if compiler.dialect.name == "sqlite" else "strpos"
    return f"{name}({compiler.process(element.clauses, **options)})"
