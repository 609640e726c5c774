"""How task-managers send the list of problems to task-apis, which are upgraded after them. Internal.

An API of 0.8.0 or older fails on a kind that it does not know. So each later kind is sent as `check-failing`, and such
an API still shows its summary and advice. Later APIs take the kind and the subject from the id.
"""

from common.features.operations.codecs import Codec
from stage5_ops.base.problems import ProblemKind, ProblemList, ProblemListDocument, split_id

KINDS_OF_0_8 = frozenset({
    "store-down", "server-down", "on-hold", "no-leader", "clock-jumped", "disk-full", "memory-full", "agent-lost",
    "agent-unready", "no-agent-fits", "steps-stuck", "schedule-broken", "schedule-stuck", "follower-stuck", "run-late",
    "archive-failing", "archive-behind", "files-lost", "notifications-failing", "hook-failing", "certificate-expires",
    "token-expires", "calendar-expires", "check-failing",
})  # fmt: skip


def _write(found: ProblemList) -> ProblemListDocument:
    document = found.document()
    for problem in document["problems"]:
        if problem["kind"] not in KINDS_OF_0_8:
            problem["kind"], problem["subject"] = ProblemKind.CHECK_FAILING.value, problem["problemId"]
    return document


def _read(document: ProblemListDocument) -> ProblemList:
    for problem in document["problems"]:
        problem["kind"], _, problem["subject"] = split_id(problem["problemId"])[1].partition(":")
    return ProblemList.of(document)


PROBLEM_LIST = Codec(_write, _read)
