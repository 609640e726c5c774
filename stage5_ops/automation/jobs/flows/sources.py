"""Decides what a reference gets from a value that may have gaps. Steps, items and followers all ask here."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import cache
from typing import Any

from common.domain.result import Reason
from common.domain.status import Status
from common.features.stage5.flows.references import BadValue, Reference, children_at, unescaped
from common.features.stage5.secret_values import MASKED
from common.text.phrases import phrase
from dts_client.marks import has_marks, kind_of, plain
from dts_client.step_marks import escaped
from stage5_ops.base.gaps import CANCELLED, FAILED, MISSING, SKIPPED, Gaps, decode_gaps, gaps_of_parts, has_mask


class NoValue(BadValue):
    """The value is missing, and the reference has no default."""


class Skipped(NoValue):
    """The step with the value was skipped, so whatever uses the value is skipped too."""


@dataclass(frozen=True, slots=True)
class Source:
    """A value with its gaps."""

    value: Any
    gaps: Gaps = ""
    encoded: bool = False
    """Whether it may have the marks of a function's result."""

    @classmethod
    def of_list(cls, parts: Sequence[Source]) -> Source:
        """Join the values of shards, machines or items. If all of them were skipped, their step was."""
        skipped = parts and all(part.gaps == SKIPPED for part in parts)
        gaps = SKIPPED if skipped else gaps_of_parts(enumerate(part.gaps for part in parts))
        return cls([part.value for part in parts], gaps, any(part.encoded for part in parts))

    def gaps_at(self, key: str | int) -> Gaps:
        """Return the gaps of one of its parts."""
        return self.gaps.get(str(key), "") if isinstance(self.gaps, dict) else self.gaps

    def part(self, key: str | int) -> Source:
        """Return the part with this key or position, which must exist."""
        return Source(self.value[key], self.gaps_at(key), self.encoded)

    def as_plain(self) -> Source:
        """Return it as commands, jobs, pointers and conditions see it."""
        return self._converted(plain) if self.encoded else self

    def as_encoded(self) -> Source:
        """Return it as a function gets it."""
        found = self._converted(escaped) if not self.encoded and has_marks(self.value) else self
        return Source(found.value, found.gaps, encoded=True)

    def _converted(self, convert: Callable[[Any], Any]) -> Source:
        if not (self.gaps and isinstance(self.gaps, dict) and isinstance(self.value, list | dict)):
            return Source(convert(self.value), self.gaps)
        if kind_of(self.value):
            # Its parts move, so the positions of its masks no longer apply.
            return Source(convert(self.value), MASKED)
        value: Any = self.value.copy()
        gaps = dict(self.gaps)
        for key in self.value if isinstance(self.value, dict) else range(len(value)):
            part = self.part(key)._converted(convert)  # noqa: SLF001
            value[key], gaps[str(key)] = part.value, part.gaps
        return Source(value, gaps_of_parts(gaps.items()))

    @property
    def is_masked(self) -> bool:
        """Whether a secret was replaced anywhere in it."""
        if not (self.gaps and isinstance(self.gaps, dict) and isinstance(self.value, list | dict)):
            return self.gaps == MASKED and has_mask(self.value)
        keys = self.value if isinstance(self.value, dict) else range(len(self.value))
        return any(self.part(key).is_masked for key in keys)


Read = Callable[[Reference], Source]
"""Returns the whole value of the step, parameter or item that a reference names."""


def gaps_of_task(status: str, reason: str | None, gaps_json: str) -> Gaps:
    """Return the gaps in the value of a task that has ended."""
    if status == Status.SUCCESS:
        return decode_gaps(gaps_json)
    return SKIPPED if reason == Reason.SKIPPED else FAILED if status == Status.FAILED else CANCELLED


def ended_by_items(reason: str | None) -> bool:
    """Return whether a forEach step has ended because of its items, some of which may have succeeded."""
    return reason in (Reason.EXECUTOR_ERROR, Reason.CANCELLED)


def value_for(reference: Reference, read: Read, *, marks: bool = False) -> Any:
    """Return the value that a reference stands for, encoded if `marks`. Raises BadValue, which may be Skipped."""
    if (found := resolve(reference, read, whole=True, marks=marks)).is_masked:
        raise _masked(reference)
    return found.value


def resolve(reference: Reference, read: Read, *, whole: bool = False, marks: bool = False) -> Source:
    """Like `value_for`, but parts of the result may be masked. With `whole`, those of a default may not."""
    default = cache(lambda: _default(reference, read, whole=whole, marks=marks))

    def instead(missing: NoValue) -> Source:
        if not reference.has_default:
            raise missing
        try:
            return default()
        except Skipped:
            # A failure or a wrong pointer must not turn into a skip.
            raise missing from None

    try:
        source = read(reference)
        found = _select(reference, source if marks and not reference.at else source.as_plain())
    except NoValue as error:
        return instead(error)
    found = found.as_encoded() if marks else found
    if whole:
        found = _without_failures(found, lambda at: instead(_failed_part(reference, at)))
    if not (found.gaps and isinstance(found.gaps, dict) and isinstance(found.value, list)):
        return found
    if SKIPPED in found.gaps.values() and not reference.has_default:
        raise _missing(reference, SKIPPED)
    parts = map(found.part, range(len(found.value)))
    return Source.of_list([instead(_missing(reference, part.gaps)) if part.gaps in MISSING else part for part in parts])


def with_advice(error: Exception) -> str:
    """Return the text of an error, with the advice to add a default if that would help."""
    if isinstance(error, NoValue):
        return phrase("flow.give-default", "{}; give the reference a `default`", str(error))
    return str(error)


def _without_failures(source: Source, instead: Callable[[str], Source], at: str = "") -> Source:
    """Replace the parts that failed steps of a child run should have returned. `instead` gets their pointers."""
    if source.gaps == FAILED:
        return instead(at)
    if not (source.gaps and isinstance(source.gaps, dict) and isinstance(source.value, list | dict)):
        return source
    value: Any = source.value.copy()
    gaps = dict(source.gaps)
    for key, inner in source.gaps.items():
        # `resolve` replaces the tasks of the step itself.
        if (inner and isinstance(inner, dict)) or (inner == FAILED and (at or isinstance(value, dict))):
            place = int(key) if isinstance(value, list) else key
            part = _without_failures(
                Source(None, FAILED) if inner == FAILED else source.part(place), instead, f"{at}/{key}"
            )
            value[place], gaps[key] = part.value, part.gaps
    return Source(value, gaps_of_parts(gaps.items()))


def _failed_part(reference: Reference, at: str) -> NoValue:
    english = "the value of {} lacks {}, because that step failed"
    return NoValue(phrase("flow.failed-part", english, str(reference), at))


def _default(reference: Reference, read: Read, *, whole: bool, marks: bool) -> Source:
    if not (fallback := reference.fallback):
        return Source(reference.default, encoded=marks)
    return Source(value_for(fallback, read, marks=marks)) if whole else resolve(fallback, read, marks=marks)


def _select(reference: Reference, source: Source) -> Source:
    for part in reference.at.split("/")[1:]:
        gaps, found = source.gaps_at(unescaped(part)), children_at(source.value, part)
        if not found and gaps not in MISSING:
            # A mask may have replaced the key, or the whole object.
            names = list(source.value) if isinstance(source.value, dict) else source.value
            hidden = gaps == MASKED and not isinstance(source.value, list) and has_mask(names)
            if hidden:
                raise _masked(reference)
            reference.check_shape(source.value, part)
            raise NoValue(reference.finds_nothing)
        source = Source(found[0] if found else None, gaps)
    if source.gaps in MISSING:
        raise _missing(reference, source.gaps)
    return source


def _missing(reference: Reference, how: Gaps) -> NoValue:
    name = repr(reference.task)
    if how == SKIPPED:
        return Skipped(phrase("flow.skipped", "{} has no value, because its step was skipped", str(reference)))
    if how == FAILED:
        return NoValue(phrase("flow.failed", "{} has no value, because it failed", name))
    return NoValue(phrase("flow.cancelled", "{} has no value, because it was cancelled", name))


def _masked(reference: Reference) -> BadValue:
    english = (
        "the value of {} had a secret in it, which was replaced by ***. "
        "Return the value without the secret, and give the secret to the task that needs it"
    )
    return BadValue(phrase("flow.masked", english, str(reference)))
