"""Settings that differ between servers, or that all of them have lost. No text has the value of a secret."""

from collections.abc import Iterator, Mapping

from common.text.phrases import phrase
from stage5_ops.base.problems import Problem, ProblemKind
from stage5_ops.base.settings.record import RETENTIONS
from stage5_ops.base.settings.store import UNKNOWN, SharedSettings
from stage5_ops.system.problems.finding.survey import Survey, sentences


def find_settings(survey: Survey) -> Iterator[Problem]:
    """Yield at most one problem for each setting."""
    shared = SharedSettings(survey.store)
    for name in filter(shared.values, RETENTIONS):
        values, variable, counts = shared.values(name), f"DTS_{name.upper()}", shared.retention(name)
        if counts == UNKNOWN:
            text = "{} is not set, and its default would delete old data. Nothing is deleted until you choose a value."
            summary = phrase("found.retention", text, variable)
            text = "Set it on each server, and restart them. To delete that data, set `{}={}`."
            default = next((value for value, is_set in values.values() if not is_set), 0)
            advice = phrase("found.retention-do", text, variable, f"{default:.0f}")
            yield Problem(ProblemKind.SETTING_MISSING, variable, summary, advice)
        else:
            given = {process: value if is_set or value == counts else "" for process, (value, is_set) in values.items()}
            yield from _difference(shared, name, given)
    managers = {process: record for process, record in shared.records.items() if record.digests}
    # Digests with different keys can't be compared, and other versions of dts have other settings.
    if len({record.key for record in managers.values()}) == 1:
        for name in set.intersection(*(set(record.digests) for record in managers.values())):
            yield from _difference(
                shared, name, {process: record.digests[name] for process, record in managers.items()}
            )
    if managers and shared.receiver_rules() and not (shared.has_notify_url or shared.uses_chat):
        summary = phrase("found.receiver", "DTS_NOTIFY_URL is no longer set. Its messages wait for up to a day.")
        text = "Set it again, and restart the server. To do without a receiver, set `DTS_NOTIFY_URL=` instead."
        yield Problem(ProblemKind.SETTING_MISSING, "DTS_NOTIFY_URL", summary, phrase("found.receiver-do", text))


def _difference(shared: SharedSettings, name: str, values: Mapping[str, object]) -> Iterator[Problem]:
    """`values` has '' for each process that lacks the setting."""
    servers: dict[object, list[str]] = {}
    for process in sorted(values):
        servers.setdefault(values[process], []).append(process.partition(" ")[2])
    if len(servers) < 2:
        return
    variable, odd = f"DTS_{name.upper()}", servers.get("") or min(servers.values(), key=len)
    here, others = (
        ", ".join(odd),
        ", ".join(server for group in servers.values() if group is not odd for server in group),
    )
    summary: str = phrase("found.differs", "{} has another value on {} than on {}.", variable, here, others)
    if "" in servers:
        summary = phrase("found.unset", "{} is missing on {}, but set on {}.", variable, here, others)
    if name in RETENTIONS:
        longest = f"{shared.retention(name):.0f}"
        summary = sentences(summary, phrase("found.longest", "Meanwhile the largest value counts: {}.", longest))
    advice: str = phrase("found.differs-do", "Give it the same value on each server, and restart those that change.")
    for process in sorted(values.keys() - shared.running):
        text, server = "If {} is gone for good, run `dts server forget {}`.", process.partition(" ")[2]
        advice = sentences(advice, phrase("found.differs-away", text, server, server))
    yield Problem(ProblemKind.SETTING_DIFFERS, variable, summary, advice)
