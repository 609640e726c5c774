"""The warnings of a run: what it lost although it succeeded.

They are in the field `warnings` of a task's or workflow's hash, one JSON object on each line. An executor adds one with
`result.warn(kind, message)`; a new kind needs no other change.
"""

import json
from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Any

from common.domain.needed import MASKED_ANSWER
from common.domain.task_limits import MOST_WARNINGS
from common.features.stage5.teams.projects import without_project_prefix
from common.text.decoding import UNSAFE
from common.text.formatting import json_object
from common.text.phrases import Phrase, id_of, phrase, values_of
from common.text.syntax.arguments import ARGS_DROPPED, dropped_arguments_warning
from dts_client.checkpoints import DROPPED
from dts_client.status import RunWarning
from dts_client.task_rules import ARGUMENT_TYPE

LEFT_OUT, ARTIFACT_DROPPED, RESTARTED = "agent-left-out", "artifact-dropped", "restarted"
OTHER_MACHINE, GUEST, SUBTASK_FAILED = "other-machine", "guest", "subtask-failed"
CLEAN_UP_SKIPPED, STALE_VALUE = "clean-up-skipped", "stale-value"
TWO_RATES = "two-rates"
OUTPUT_LOST = "output-lost"
ALLOWED_FAILURE = "allowed-failure"
OLDER_REVISION = "older-revision"
NEWER_RUN, RESTORED = "newer-run", "restored"
NOT_SCHEDULED = "not-scheduled"
WAIVED = "waived"
OTHER_DAY = "other-day"
DURING_PAUSE = "during-pause"
REPEATS = "repeats"
"""Only stored runs have this kind. Its records have a `message`."""
AT_START = (NOT_SCHEDULED, OTHER_DAY)
"""The kinds that a run gets when it is started or retried, so that there is still time to cancel it."""
_OF_OLDER_RUNS = ("nothing-begun", "rollback-skipped", "unclear-rollback", "rolled-back")
"""The kinds about rollbacks that only stored runs have. Their records name a `step`."""
REQUIRED = "required"
"""The member of a LEFT_OUT record with the steps whose run fails without that machine."""
Warnings = tuple[RunWarning, ...]


def encode_warnings(records: Iterable[Mapping[str, Any]]) -> str:
    """Return the text of the field. A record has a `kind`, and a `message` or the values for one."""
    return "".join(f"{json.dumps(record)}\n" for record in records)


def decode_warnings(text: str | None) -> Warnings:
    """Read the field. A damaged line is left out, so that the run can still be read."""
    found = []
    for line in text.splitlines() if text else ():
        with suppress(ValueError, KeyError, TypeError):
            record = json.loads(line)
            found.append(RunWarning(str(record["kind"]), _message(record)))
    return tuple(found)


def task_warnings(fields: Mapping[str, str]) -> Warnings:
    """Return the warnings in a task's hash. Most kinds count only once it has succeeded."""
    warnings = decode_warnings(fields.get("warnings"))
    if fields.get("status") == "SUCCESS" or not warnings:
        return warnings
    in_any_status = (DROPPED, TWO_RATES, *_OF_OLDER_RUNS, OUTPUT_LOST, DURING_PAUSE, REPEATS)
    return tuple(warning for warning in warnings if warning.kind in (*in_any_status, *AT_START))


def steps_without_machines(text: str | None) -> frozenset[str]:
    """Return the steps that lack a required machine, given the field of their workflow."""
    if not text or REQUIRED not in text:
        return frozenset()
    return frozenset(step for record in _left_out(text) for step in record[REQUIRED])


def missed_machines_error(text: str | None) -> str:
    """Return why a workflow has failed although none of its tasks has, given its field; or ''."""
    return next((_message(record) for record in _left_out(text or "")), "")


def _left_out(text: str) -> list[dict[str, Any]]:
    records = map(json_object, text.splitlines())
    return [record for record in records if record.get("kind") == LEFT_OUT and record.get(REQUIRED)]


def upload_lost(agent: str) -> str:
    """Return the message about files that have not arrived."""
    english = "agent {} stopped sending its artifacts; start that agent if it is off, or else run the task again"
    return phrase("run-warning.upload-lost", english, agent)


def output_lost() -> str:
    """Return the message about a gap in a log."""
    english = (
        "a part of its output was lost: the message bus deleted it before a server had read it, "
        "or Redis lost its last changes"
    )
    return phrase("run-warning.output-lost", english)


def clean_up_skipped(step: str, when: str) -> str:
    """Return the message about a step with `when: always` or `when: failure` that lacks a value."""
    english = (
        "{} has `when: {}`, but did not run, because it uses the value of a skipped step; "
        "give that reference a `default`"
    )
    return phrase("run-warning.clean-up", english, step, when)


def newer_run(name: str) -> str:
    """Return the message about a rollout that is about to run after a newer one."""
    english = "the newer run {} has reached its machines, so this run can put an older release on them"
    return phrase("run-warning.newer", english, name)


def restored() -> str:
    """Return the message about a rollout that was unfinished in a backup."""
    english = "it was unfinished in a restored backup, and its machines may have changed since; start a new run"
    return phrase("run-warning.restored", english)


def not_scheduled() -> str:
    """Return the message about a run that relies on a scheduled time, and has none."""
    english = (
        "it reads TASK_SCHEDULED_AT, which is empty because no schedule has started this run; "
        "take the day from a parameter with `type: date` instead"
    )
    return phrase("run-warning.not-scheduled", english)


def other_day(record: Mapping[str, str]) -> str:
    """Return the message about a follower whose `today` is not that of the job before it."""
    english = "{} is {}, which is {} in UTC. For the job {} in {}, that is {}. {}"
    param, own, word, job, zone, other = (record[name] for name in ("param", "own", "word", "job", "zone", "other"))
    return phrase("run-warning.other-day", english, param, own, word, job, zone, other, day_advice(record))


def day_advice(record: Mapping[str, str]) -> str:
    """Return how such a follower gets the same day. `source` is a date of the job before it, or ''."""
    if record["source"]:
        english = "Write `{}` in `after.params`, or give the job `timezone: UTC` to keep UTC"
        return phrase("follower.pass-day", english, f"{record['param']}: {{from: {record['source']}}}")
    return phrase("follower.set-zone", "Give the job `timezone: {}`, or `timezone: UTC` to keep UTC", record["zone"])


def two_rates(key: str, slower: str, faster: str) -> Phrase:
    """Return the message about a key whose tasks have different rates."""
    english = (
        "the key {} has two rates, {} and {}. Each start restarts the wait of the slower tasks, "
        "so they may never start; give the key the same rate everywhere"
    )
    return phrase("run-warning.two-rates", english, without_project_prefix(key), slower, faster)


def without_advice(message: str) -> str:
    """Return the part of a message about a left-out machine that is the same in each run."""
    return str(values_of(message)[0]) if id_of(message) == "later.advice" else message


def _message(record: Mapping[str, Any]) -> str:
    if record.get("inner"):
        # It comes from this task of a child run.
        return phrase("in-field", "{}: {}", record["inner"], _message({**record, "inner": ""}))
    if record["kind"] == CLEAN_UP_SKIPPED:
        return clean_up_skipped(record["step"], record.get("when", "always"))
    if record["kind"] in _OF_OLDER_RUNS:
        return f"{record['step']}: {record.get('message', 'a retry did not repeat the steps that it had undone')}"
    if record["kind"] in (ALLOWED_FAILURE, SUBTASK_FAILED, WAIVED):
        return _about_failure(record)
    if record["kind"] in (STALE_VALUE, NEWER_RUN, RESTORED, OLDER_REVISION):
        return _about_old_work(record)
    if record["kind"] in (*AT_START, TWO_RATES, DURING_PAUSE):
        return _about_start(record)
    if "message" in record:
        return _from_executor(record)
    return _about_agent(record)


def _from_executor(record: Mapping[str, Any]) -> str:
    if record["kind"] == OUTPUT_LOST:
        return output_lost()
    if record["kind"] == "shell-error":
        # Stored runs have this kind. Its message quotes the output, which some receivers of notifications must not get.
        return phrase("run-warning.shell-error", "a shell reported an error and went on; the task's output has it")
    message = str(record["message"])
    if record["kind"] == "background-killed":
        # Stored runs have it, with names that processes have chosen.
        return UNSAFE.sub("?", message)
    phrases = {
        DROPPED: Phrase(message, f"progress-flaw.{record.get('flaw')}"),
        ARGS_DROPPED: dropped_arguments_warning(),
        ARGUMENT_TYPE: phrase("run-warning.argument-type", "{}", message),
        MASKED_ANSWER: masked_answer(),
        ARTIFACT_DROPPED: phrase("run-warning.artifact", "{}", message),
    }
    return phrases.get(record["kind"], message)


def masked_answer() -> str:
    """Return the warning of a call whose stored answer differs from the one that it has received."""
    return phrase("run-warning.masked-answer", "a secret in the answer was masked, so no step can read it as `output`")


def _about_start(record: Mapping[str, Any]) -> str:
    if record["kind"] == DURING_PAUSE:
        return phrase("run-warning.during-pause", "it was started while its job was paused")
    if record["kind"] == OTHER_DAY:
        return other_day(record)
    if record["kind"] == NOT_SCHEDULED:
        return not_scheduled()
    return two_rates(record["key"], record["rate"], record["faster"])


def _about_failure(record: Mapping[str, Any]) -> str:
    if record["kind"] == ALLOWED_FAILURE:
        return phrase("run-warning.allowed", "{} failed, which its allowFailure permits", record["step"])
    if record["kind"] == WAIVED:
        english = "{} did not succeed in {}, and {} has waived it"
        return phrase("run-warning.waived", english, record["step"], record["run"], record["by"])
    count, ids = record["count"], record["ids"]
    english = "{} of its subtasks did not succeed: {}. `dts retry ID` runs one again"
    return phrase("family.failed", english, count, ", ".join([*ids, "…"][:count]))


def _about_old_work(record: Mapping[str, Any]) -> str:
    if record["kind"] == RESTORED:
        return restored()
    if record["kind"] == OLDER_REVISION:
        english = "{} kept an older revision of a job that changed while the run waited; a new run gets the newest"
        return phrase("run-warning.older-revision", english, ", ".join(record["steps"]))
    if record["kind"] == NEWER_RUN and (names := record.get("machines")):
        english = "it ran on {} after the newer run {}, and may have replaced that release; start a new run"
        listed = ", ".join(names[:MOST_WARNINGS]) + (", …" if names[MOST_WARNINGS:] else "")
        return phrase("run-warning.replaced", english, listed, record["newer"])
    if record["kind"] == NEWER_RUN:
        return newer_run(record["newer"])
    english = (
        "it used the value that {} had before a retry, and was not repeated; if that value has changed, start a new run"
    )
    return phrase("run-warning.stale", english, record["step"])


def _about_agent(record: Mapping[str, Any]) -> str:
    agent = record["agent"]
    if record["kind"] == ARTIFACT_DROPPED:
        return upload_lost(agent)
    if record["kind"] == OTHER_MACHINE:
        english = (
            "{} does not run on {}, which lacks {}, but on another machine. "
            "Correct the labels; if this is intended, name that machine with the label dts.agent"
        )
        return phrase("run-warning.other-machine", english, record["step"], agent, record["lacks"])
    if record["kind"] == GUEST:
        english = "it ran as a guest in a sandbox on the borrowed machine {}, so its results are untrusted"
        return phrase("run-warning.guest", english, agent)
    if record["kind"] == RESTARTED:
        english = "it was started again after its agent {} was lost or stopped, so some work may have been done twice"
        return phrase("run-warning.restarted", english, agent)
    if record.get("run"):
        english = "{}. When it is back, run `dts retry {} --machine {}`"
        return phrase("later.advice", english, _about_agent({**record, "run": ""}), record["run"], agent)
    steps = ", ".join(record["steps"])
    if record["why"] == "quarantined":
        return phrase(
            "run-warning.quarantined", "{} did not run on {}, because that agent was in quarantine", steps, agent
        )
    return phrase("run-warning.left-out", "{} did not run on {}, because that agent was not connected", steps, agent)
