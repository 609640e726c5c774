"""Finds fields of tasks and steps that do nothing, or not what their names say."""

import math
import re
from collections.abc import Iterable, Iterator, Mapping
from difflib import get_close_matches

from common.domain.task import Submission, TaskSpec
from common.domain.task_fields import MAX_TIMEOUT
from common.domain.task_limits import CALL, DEFAULT_TIMEOUT
from common.features.admission.mistake import Advice, Mistake, Path
from common.features.admission.variables import RESERVED
from common.features.notifications.receivers import NotifyValue, list_receivers
from common.features.stage5.rates import CEILING, Rate
from common.features.stage5.run_warnings import two_rates
from common.text.durations import duration_text
from common.text.pairs import has_several_labels
from common.text.patterns import lazy_pattern
from common.text.phrases import phrase

_SELECTOR = lazy_pattern(r"[*?|]|&&|^[!^~<>]|[!<>]$|:[!&]|\[\w+[-:]\w+\]|^not ")
_STRATEGIES = ("random", "round-robin", "least-load", "weighted", "consistent-hash", "label-match")
"""The built-in strategies. Only schedulers know the custom ones."""
_RETRY_DELAY = TaskSpec.model_fields["retry_delay"].default


def field_mistakes(path: Path, task: TaskSpec) -> Iterator[Mistake]:
    """Yield the mistakes in the fields of the task or step at `path`."""
    if warning := strategy_warning(task):
        yield Advice((*path, "strategy"), task.strategy, warning)
    # Each submitted task is checked, so a plain one skips the calls.
    if task.labels:
        yield from label_mistakes((*path, "labels"), task.labels)
    if task.rates:
        yield from _rate_mistakes((*path, "rates"), task.rates)
    if task.retry_delay != _RETRY_DELAY or task.max_retry_delay or task.backoff == "fixed" or task.retry_on:
        yield from _retry_mistakes(path, task)
    if task.reuse or task.script_encoding or task.strategy or task.max_lost:
        yield from _overruled_fields(path, task)
    if task.notify:
        alone = isinstance(task, Submission) and not task.is_by_task
        yield from notify_mistakes((*path, "notify"), task.notify, unscheduled=alone)
    yield from _start_mistakes(path, task)


def no_effect(path: Path, neighbour: str) -> Mistake:
    """Return the mistake that another field overrules the one at `path`."""
    return Mistake(path, path[-1], phrase("effect.no-effect", "has no effect with `{}`; remove it", neighbour))


def _retry_mistakes(path: Path, task: TaskSpec) -> Iterator[Mistake]:
    delay, longest = 0 if task.retry_delay == _RETRY_DELAY else task.retry_delay, task.max_retry_delay
    if not task.retries and not task.given_retries():
        fixed = task.backoff == "fixed"
        given = {"retryOn": task.retry_on, "retryDelay": delay, "maxRetryDelay": longest, "backoff": fixed}
        if field := next(filter(given.get, given), ""):
            english = "has no effect without retries; add them, like `retries: 3`"
            yield Mistake((*path, field), field, phrase("effect.no-retries", english))
    elif longest is not None and longest < delay:
        english = "is cut to `maxRetryDelay`, which is shorter; raise or remove that field"
        yield Mistake((*path, "retryDelay"), "retryDelay", phrase("effect.retry-cut", english))
    elif longest and longest > task.retry_delay and task.backoff == "fixed":
        yield no_effect((*path, "maxRetryDelay"), "backoff: fixed")


def _rate_mistakes(path: Path, rates: Mapping[str, str]) -> Iterator[Mistake]:
    english = "one key reaches about {} starts a second, so tasks may start less often than {}; write `{}/s` or less"
    for key, text in rates.items():
        rate = Rate.parse(text)
        if rate.starts > CEILING * rate.period:
            yield Advice((*path, key), text, phrase("effect.rate-ceiling", english, CEILING, text, CEILING))


def fastest_rates(tasks: Iterable[TaskSpec]) -> dict[str, str]:
    """Return the fastest rate that these tasks give each key."""
    rates = [pair for task in tasks for pair in task.rates.items()]
    return dict(sorted(rates, key=lambda pair: Rate.parse(pair[1]).interval, reverse=True))


def slower_rates(tasks: Mapping[Path, TaskSpec], fastest: Mapping[str, str]) -> Iterator[Mistake]:
    """Yield each rate of these tasks that is slower than the `fastest` one of its key."""
    for path, task in tasks.items():
        for key, rate in task.rates.items():
            if Rate.parse(rate).interval > Rate.parse(fastest[key]).interval:
                yield Advice((*path, "rates", key), rate, two_rates(key, rate, fastest[key]))


def _overruled_fields(path: Path, task: TaskSpec) -> Iterator[Mistake]:
    on_each = getattr(task, "on_each", False)
    if task.script_encoding and (task.type == CALL or isinstance(task.content, list)):
        yield no_effect((*path, "scriptEncoding"), "type: CALL" if task.type == CALL else "content: [...]")
    if task.strategy and on_each:
        yield no_effect((*path, "strategy"), "onEach")
    if (task.max_lost or 1) > 1 and (task.on_agent_lost == "fail" or (on_each and task.on_agent_lost != "wait")):
        english = "with `{}`, the task fails the first time that its agent is lost; remove one of these fields"
        why = phrase("effect.max-lost", english, "onAgentLost: fail" if task.on_agent_lost == "fail" else "onEach")
        yield Mistake((*path, "maxLost"), "maxLost", why)


def _start_mistakes(path: Path, task: TaskSpec) -> Iterator[Mistake]:
    """Yield the mistakes about when the task starts, and with which variables."""
    if task.delay and task.needs:
        english = "counts from the submission, not from the end of {}. For a pause, need a task that runs `sleep {}`"
        why = phrase("effect.delay", english, task.needs[0], f"{task.delay:.10g}")
        if task.delay >= DEFAULT_TIMEOUT:
            timeout = duration_text(math.ceil(min(task.delay + DEFAULT_TIMEOUT, MAX_TIMEOUT)))
            why = phrase("effect.long-delay", "{}, with `timeout: {}`", why, timeout)
        yield Mistake((*path, "delay"), "delay", why)
    if task.when == "always" and not task.needs:
        english = "this task starts at once; list the tasks that it follows in `needs`"
        yield Mistake((*path, "when"), "when", phrase("effect.no-needs", english))
    if task.env or task.secrets or task.secret_files:
        for field, variables in (("env", task.env), ("secrets", task.secrets), ("secretFiles", task.secret_files)):
            for name in sorted(variables.keys() & RESERVED):
                english = "dts overwrites this variable; choose another name"
                yield Mistake((*path, field, name), name, phrase("effect.own-variable", english))


def notify_mistakes(path: Path, notify: NotifyValue | None, *, unscheduled: bool = False) -> Iterator[Mistake]:
    """Yield the mistakes in a `notify`. Set `unscheduled` if no schedule starts the work that it is about."""
    for receiver in list_receivers(notify):
        events = receiver.get("on", ["failed"])
        if "after" in receiver and {"failed", "recovered"}.isdisjoint(events):
            yield no_effect((*path, "after"), f"on: [{', '.join(events)}]")
        elif "after" in receiver and unscheduled:
            english = "only the runs of a schedule count together, so this has no effect; remove it"
            yield Mistake((*path, "after"), "after", phrase("effect.notify-after", english))
        if unscheduled and events == ["missed"]:
            english = "only a schedule can miss a time; write `failed`, or `late` with a `lateAfter`"
            yield Mistake((*path, "on"), "missed", phrase("effect.notify-missed", english))


def strategy_warning(task: TaskSpec) -> str:
    """Return a warning if the task's strategy looks like a misspelt built-in one; otherwise ''."""
    if not task.strategy or task.strategy in _STRATEGIES:
        return ""
    written = re.sub(r"[._-]", "", task.strategy)
    names = {name.replace("-", ""): name for name in _STRATEGIES}
    near = get_close_matches(written, names, n=1, cutoff=0.83)
    # A built-in name with an addition, like round-robin2, is probably a custom strategy. least-loaded is a mistake.
    if not near or (near[0] in written and written.removeprefix(near[0]) not in ("", "ed", "ing")):
        return ""
    english = "asks for {} (did you mean {}?). Unless that is a custom strategy, the scheduler uses its default one"
    return phrase("warning.strategy", english, task.strategy, names[near[0]])


def label_mistakes(path: Path, labels: Mapping[str, str]) -> Iterator[Mistake]:
    """Yield the values that hold further labels, and the texts that other tools read as a pattern or a negation."""
    for name, value in labels.items():
        if has_several_labels(f"{name}={value}"):
            english = "the value {} has further labels; give each its own entry"
            yield Mistake((*path, name), value, phrase("job.several-labels", english, repr(value)))
    english = (
        "{} is compared as plain text, without patterns or negation, so probably no agent matches it. "
        "Give the agents that you mean a common label, and write that in `labels`"
    )
    for text in filter(_SELECTOR.search, (*labels, *labels.values())):
        yield Advice(path, text, phrase("job.selector", english, repr(text[:200])))
