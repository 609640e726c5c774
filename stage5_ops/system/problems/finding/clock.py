"""A recent jump of the store's clock."""

from collections.abc import Iterator

from common.features.schedules.runs import PendingRun
from common.features.schedules.store import StoredSchedule
from common.store.clock import ClockJump
from common.text.phrases import phrase
from common.text.timestamps import from_seconds
from stage5_ops.base.problems import Problem, ProblemKind
from stage5_ops.base.store.schedules import read_schedules
from stage5_ops.system.problems.finding.survey import DAY, Survey, listed, minute, sentences

SHOWN_FOR = 3600.0
"""For how many seconds after its message a jump is a problem. One that still has effects lasts up to a day."""


def jump(survey: Survey) -> Iterator[Problem]:
    """Its direction is the subject, so that a correction is reported with a message of its own."""
    found = survey.store.last_clock_jump()
    if found is None or (age := survey.now - found.after) > DAY:
        return
    early = _ran_early(survey) if found.kind == "back" else []
    deletion_waits = found.kind != "back" and found.keep_until > survey.now
    if not (early or deletion_waits or age < survey.settings.problem_after + SHOWN_FOR):
        return
    summary, direction = _summary(found), "back" if found.kind == "back" else "ahead"
    advice: str = phrase(
        "clock.check",
        "Check the clock with `timedatectl`; `timedatectl set-ntp true` corrects it. "
        "If it is right, run `dts silence clock-jumped:{} --for 1d`.",
        direction,
    )
    if direction == "ahead":
        english = "If runs are missing, `dts status` and the console's start page list them, and offer a repair."
        missed = phrase("clock.missed", english)
        advice = sentences(advice, missed)
    if deletion_waits:
        until = minute(from_seconds(found.keep_until))
        summary = sentences(summary, phrase("clock.kept", "Old data is not deleted until {}.", until))
    if early:
        runs = listed([run.run_of(schedule_id) for run, schedule_id in early])
        summary = sentences(
            summary, phrase("clock.ran", "These runs have started already and are not repeated: {}.", runs)
        )
        advice = sentences(advice, phrase("clock.ran-do", "If you need such a run again, use `dts schedule run ID`."))
    yield Problem(
        ProblemKind.CLOCK_JUMPED,
        direction,
        summary,
        advice,
        since=from_seconds(found.after),
        page="/jobs",
        schedules=sorted({schedule_id for _, schedule_id in early}),
    )


def _summary(found: ClockJump) -> str:
    before, after = minute(from_seconds(found.before)), minute(from_seconds(found.after))
    if found.kind == "gap":
        return phrase("clock.gap", "dts was off from {} to {}, or the store's clock has jumped ahead.", before, after)
    if found.kind == "ahead":
        return phrase("clock.ahead", "The store's clock has jumped ahead from {} to {}.", before, after)
    return phrase("clock.back", "The store's clock has gone back from {} to {}.", before, after)


def _ran_early(survey: Survey) -> list[tuple[PendingRun, str]]:
    """Return the times that have run but not come yet, earliest first, with their schedules."""
    ids = survey.store.schedule_ids()
    found = zip(ids, read_schedules(survey.store, ids, StoredSchedule.early_runs), strict=True)
    runs = ((run, schedule_id) for schedule_id, stored in found for run in stored.early_runs)
    return sorted(entry for entry in runs if entry[0].time > survey.now)
