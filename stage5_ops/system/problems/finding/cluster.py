"""The problems of the whole system: a hold, a server or leader that is missing, and the archive."""

from collections.abc import Iterator

from common.contracts import Registry
from common.domain.errors import Unavailable
from common.startup.neighbours import NeighbourCheck
from common.text.phrases import phrase
from stage5_ops.base.problems import Problem, ProblemKind
from stage5_ops.system.problems.finding.survey import Survey

BEHIND, CAUGHT_UP = 300.0, 60.0
"""For how many seconds a task has waited for the archive when that problem begins, and when it ends."""


def hold(survey: Survey) -> Iterator[Problem]:
    """Yield the hold of a restored system."""
    if not (held := survey.store.hold()):
        return
    if held.complete:
        summary = phrase("found.hold", "This system was restored from a backup, and starts no task or schedule.")
        text = "Make sure that the old system is off, then run `dts server resume` on the server, with its --data."
        advice = phrase("found.hold-do", text)
    else:
        summary = phrase("found.restore", "A restore has not finished, so data is missing.")
        advice = phrase("found.restore-do", "Stop dts, and run `dts restore` again.")
    yield Problem(ProblemKind.ON_HOLD, "", summary, advice, since=held.since)


def servers(survey: Survey) -> Iterator[Problem]:
    """Yield a registry that is down, and a missing leader."""
    cluster = survey.cluster
    down = {server.get("kind", server["name"]): server["why"] for server in cluster["health"] if not server["ok"]}
    if down.get("Redis") == "no answer" and not survey.settings.registry:
        # The store has just answered this check, so the slow one is this process.
        del down["Redis"]
    for name, why in down.items():
        yield server_down(name, why)
    # Without the registry, the schedulers are unknown.
    if cluster["schedulers"] is None:
        yield from survey.reported(ProblemKind.NO_LEADER)
    elif not cluster["leader"] and ProblemKind.ON_HOLD not in survey.found:
        summary = phrase("found.leader", "No scheduler is leading, so tasks are accepted but not started.")
        advice = phrase("found.leader-do", "Restart `dts server`, or start a scheduler. Its log says why it stopped.")
        yield Problem(ProblemKind.NO_LEADER, "", summary, advice, page="/system")


def server_down(name: str, why: str) -> Problem:
    """Return the problem of a server that does not answer, or refuses dts."""
    if why.startswith(repeated := f"{name} is unavailable: "):
        why = why.removeprefix(repeated)
    summary = phrase("found.server", "{} is unavailable: {}.", name, why)
    text = "If it refuses dts, remove that cause. Otherwise restart it, or check the network. Running tasks continue."
    return Problem(ProblemKind.SERVER_DOWN, name, summary, phrase("found.server-do", text), page="/system")


def foreign_leader(survey: Survey, registry: Registry | None) -> Iterator[Problem]:
    """Yield a leader of another installation. Two that start at the same moment don't refuse each other."""
    if not (registry and survey.settings.zookeeper and (leader := survey.cluster["leader"])):
        return
    try:
        neighbours = list(NeighbourCheck(survey.settings, survey.store, registry, None).find())
    except Unavailable:
        return
    if any(found.has_scheduler(leader["scheduler"]) for found in neighbours):
        text = "The leader in ZooKeeper, {}, uses another Redis or namespace, so tasks are accepted but not started."
        summary = phrase("found.foreign-leader", text, leader["scheduler"])
        text = "If this lasts for a minute, give each installation its own path in DTS_ZOOKEEPER, and restart it."
        yield Problem(ProblemKind.NO_LEADER, "", summary, phrase("found.foreign-leader-do", text), page="/system")


def archive(survey: Survey) -> Iterator[Problem]:
    """Yield an archive that is unavailable or behind, and tasks that it refuses."""
    if not (state := survey.cluster.get("archive")):
        return
    # A full disk still answers, but writing to it fails.
    errors = [part["why"] for part in state["parts"] if not part["ok"]] + [state["why"] if state["waiting"] else ""]
    if errors[0]:
        summary = phrase("found.archive", "The archive is unavailable: {}.", errors[0])
        text = (
            "Remove that cause; the server's log has details. "
            "Tasks continue, and ended ones wait in the store until then."
        )
        advice = phrase("found.archive-do", text)
        yield Problem(ProblemKind.ARCHIVE_FAILING, "", summary, advice, page="/system")
        yield from survey.reported(ProblemKind.ARCHIVE_BEHIND)
    elif state["seconds"] > (CAUGHT_UP if survey.earlier(ProblemKind.ARCHIVE_BEHIND) else BEHIND):
        summary = phrase("found.behind", "The archive is behind; ended tasks that wait for it: {}.", state["waiting"])
        text = (
            "Check the load of its database and disk. If they are idle, restart `dts server` or the task-managers. "
            "Nothing is lost, but these tasks use the store's memory."
        )
        yield Problem(ProblemKind.ARCHIVE_BEHIND, "", summary, phrase("found.behind-do", text), page="/system")
    if state["failed"]:
        text = "Tasks that can't be archived: {} ({})."
        summary = phrase("found.unarchived", text, state["failed"], state["failure"])
        advice = phrase("found.unarchived-do", "They stay in the store. Run `dts doctor` on the server for details.")
        yield Problem(ProblemKind.ARCHIVE_FAILING, "tasks", summary, advice, page="/system")
