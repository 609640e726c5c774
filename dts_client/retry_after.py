"""RetryAfter: the exception by which a function names the time of its next attempt. outcomes.py reads it."""

import os
import re
import sys
import time
from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from numbers import Real
from typing import Never

from dts_client.task_rules import LONGEST_RETRY_AFTER

_IGNORED = "warning: this time is ignored, because only functions on agents of dts 0.19.0 or newer can set it"


class InvalidRetryAfter(ValueError):
    """The argument of RetryAfter is invalid. The task is not retried, because any time might be too early. Internal."""


class RetryAfter(Exception):
    """Raise it in a task's function to set the earliest time of the next attempt.

    `wait` is a number of seconds, a `timedelta`, or the text of a `Retry-After` header: seconds or an HTTP date.
    A date is compared with the server's clock. `None`, as for a missing header, means the task's usual `retry_delay`.
    Any other value, a negative wait, or one of over 30 days raises a ValueError, which fails the task without a retry.

    It uses up one of the task's `retries`. `retry_on` need not list it, and `max_retry_delay` does not shorten it.
    """

    __module__ = "dts_client"

    seconds: float | None = None
    """The wait, unless it is a date or None."""
    at: float | None = None
    """The date, in seconds since 1970."""

    def __init__(self, wait: float | timedelta | str | None = "", *others: Never, **named: Never) -> None:
        super().__init__(wait)
        if others or named or wait == "":
            # A TypeError would be retried after the usual delay.
            got = _describe_arguments(wait, others, named)
            raise InvalidRetryAfter(f"RetryAfter takes one wait, like RetryAfter(30), but got {got}")
        if isinstance(wait, str) and not re.fullmatch(r"-?[0-9]+(\.[0-9]+)?", wait.strip()):
            self.at = _parse_date(wait)
        elif wait is not None:
            self.seconds = _parse_seconds(wait)

    def __str__(self) -> str:
        if self.at is not None:
            text = f"retry at {datetime.fromtimestamp(self.at, UTC):%Y-%m-%d %H:%M:%S} UTC"
        elif self.seconds is not None:
            text = f"retry in {self.seconds:.7g} s"
        else:
            return "retry after the usual delay"
        # Agents and the test mode set this attribute where they obey the exception.
        if "TASK_ATTEMPT" in os.environ and not hasattr(sys, "_dts_retry_after"):
            return f"{text}; {_IGNORED}"
        return text


def _describe_arguments(wait: object, others: tuple[object, ...], named: Mapping[str, object]) -> str:
    if named:
        return f"the unknown keyword `{min(named)}`"
    if others:
        return f"{1 + len(others)} arguments"
    return f"no argument, or the empty text {wait!r}"


def _parse_seconds(wait: object) -> float:
    number = wait
    if isinstance(wait, timedelta):
        number = wait.total_seconds()
    elif isinstance(wait, str):
        number = float(wait)
    if isinstance(number, bool) or not isinstance(number, Real):
        raise _unreadable(wait)
    if number < 0:
        advice = "use max(0, seconds) if you compute it"
        raise InvalidRetryAfter(f"RetryAfter got the negative wait {_shown(wait)}; {advice}")
    # In this form, it also refuses NaN.
    if not number <= LONGEST_RETRY_AFTER:
        raise _too_long(wait)
    return float(number)


def _parse_date(text: str) -> float:
    from email.utils import parsedate_to_datetime  # This import takes longer than most calls.

    try:
        date = parsedate_to_datetime(text)
    except (ValueError, OverflowError):
        raise _unreadable(text) from None
    # One of HTTP's three formats has no zone.
    at = date.replace(tzinfo=date.tzinfo or UTC).timestamp()
    if at > time.time() + LONGEST_RETRY_AFTER:
        raise _too_long(text)
    return max(0.0, at)


def _unreadable(wait: object) -> InvalidRetryAfter:
    header = "a Retry-After header like '30' or 'Wed, 21 Oct 2026 07:28:00 GMT'"
    return InvalidRetryAfter(f"RetryAfter takes seconds, a timedelta, or {header}, but got {_shown(wait)}")


def _too_long(wait: object) -> InvalidRetryAfter:
    return InvalidRetryAfter(f"RetryAfter takes a wait of at most 30 days from now, but got {_shown(wait)}")


def _shown(value: object) -> str:
    """Return a value whole or not at all, because a secret that is cut would not be masked."""
    text = repr(value)
    return text if len(text) <= 80 else f"a long {type(value).__name__}"
