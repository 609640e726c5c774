"""Regular expressions that are compiled at their first use."""

import re
from typing import Any, AnyStr, cast


class _LazyPattern:
    def __init__(self, pattern: str | bytes, flags: int) -> None:
        self.pattern = pattern
        self._flags = flags

    def __getattr__(self, name: str) -> Any:
        member = getattr(re.compile(self.pattern, self._flags), name)
        # From now on, Python finds the member without this method.
        setattr(self, name, member)
        return member


def lazy_pattern[AnyStr: (bytes, str)](pattern: AnyStr, flags: int = 0) -> re.Pattern[AnyStr]:
    """Like `re.compile`, for a module that has many or long patterns, which most processes never use.

    The result has the methods of a pattern, but the functions of `re` don't accept it.
    """
    return cast(re.Pattern[AnyStr], _LazyPattern(pattern, flags))
