"""Checks the arguments whose position has one meaning in dts_client, and another in the service."""

import logging
import re
from collections.abc import Callable
from functools import wraps
from typing import Any, TypeVar, cast

from common.domain.errors import InvalidSchedule

log = logging.getLogger("dts.client")

Method = TypeVar("Method", bound=Callable[..., Any])

_TIMESTAMP = re.compile(r"\s*(\d+[-/.:T]\d|\d{8})")
"""The beginning of a date or a time, valid or not."""
_TIME_WORD = re.compile(
    r"""
    [+-]? ( \d[^a-z]*+ ( [smhdw] | [ap]m | st | nd | rd | th | (sec|min|hour|day|week)[a-z]* )? )+ [^a-z]*
    | ( jan(uary)? | feb(ruary)? | mar(ch)? | apr(il)? | may | june? | july? | aug(ust)? | sep(t|tember)? | oct(ober)?
      | (nov|dec)(ember)?
      | (mon|tues?|wed(nes)?|thu(rs)?|fri|sat(ur)?|sun)(day)?
      | (second|minute|hour|day|week|weekend|month|year)s?
      | now | noon | midnight | morning | evening | today | tonight | tomorrow | yesterday | next | in
      ) [^a-z]*
    """,
    re.IGNORECASE | re.VERBOSE,
)
"""A number, or an English word for a time. No time is ever read from such a word; it only makes a name ambiguous."""
_FILLERS = {"a", "an", "one", "two", "three", "at", "on", "this", "the", "end", "of", "for", "until"}


def until_may_come_second(pause_schedule: Method) -> Method:
    """Let `pause_schedule(schedule_id, by, until)` also take dts_client's arguments `(schedule_id, until)`.

    A decorator is needed because the method can't see whether `by` was passed by its name, which is never ambiguous.
    """

    @wraps(pause_schedule)
    def pause(client: object, *args: Any, **kwargs: Any) -> Any:
        if len(args) not in (2, 3):
            return pause_schedule(client, *args, **kwargs)
        schedule_id, second, *rest = args
        until_values = [*rest, *kwargs.values()]
        has_other_keywords = bool(kwargs.keys() - {"until"})
        if has_other_keywords or any(value is not None for value in until_values):
            return pause_schedule(client, *args, **kwargs)
        if _is_until(second):
            return pause_schedule(client, schedule_id, "", second)
        if second and not until_values:
            log.warning(
                "pause_schedule(%r, %r) pauses until `resume_schedule`, because %r is taken as the caller's name. "
                "Pass a time as until=, and a name as by=",
                schedule_id,
                second,
                second,
            )
        return pause_schedule(client, *args, **kwargs)

    return cast(Method, pause)


def _is_until(second: object) -> bool:
    """Return whether the second argument ends the pause; the API validates it. Raises InvalidSchedule if ambiguous."""
    if not isinstance(second, str) or _TIMESTAMP.match(second):
        return True
    if _reads_like_a_time(second):
        raise InvalidSchedule(
            f"until: {second!r:.50} is not a time like 2027-01-07T06:00:00Z. If it is the caller's name, pass it as by="
        )
    return False


def _reads_like_a_time(text: str) -> bool:
    """Return whether a text has the words of a time, like "Jan 7" or "on Friday". "Jan Smith" is clearly a name."""
    words = text.lower().split()
    time_words = [word for word in words if _TIME_WORD.fullmatch(word)]
    other_words = set(words) - set(time_words) - _FILLERS
    is_date = len(time_words) > 1
    return is_date or (bool(time_words) and not other_words)


def check_caller(by: object, keyword: str) -> None:
    """Raise TypeError unless `by` is a name. Another value was meant for the parameter `keyword`, and would be lost."""
    if not isinstance(by, str | None):
        raise TypeError(f"by: must be the caller's name, not {by!r:.50}; did you mean {keyword}=?")


def has_notification_id(args: tuple[Any, ...], kwargs: dict[str, Any]) -> bool:
    """Return whether a call of `test_notification` has the service's arguments, in which an id precedes the URL."""
    if "notification_id" in kwargs or "by" in kwargs:
        return True
    if not args:
        return False
    if "url" in kwargs:
        return True
    if len(args) > 1:
        # The second argument is either the URL or the timeout.
        return isinstance(args[1], str)
    first = args[0]
    # A URL has at least one of these characters, even with a typing error.
    if kwargs or not first or re.search("[:/@.]", first):
        return False
    log.warning(
        "test_notification(%r) tests the default receivers, because %r is not a URL. Pass an id as notification_id=",
        first,
        first,
    )
    return True
