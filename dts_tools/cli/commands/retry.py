"""`dts retry`: runs again what failed, with its old files or with new ones."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import cache, partial
from typing import TYPE_CHECKING, Any

import click

from common.domain.errors import AlreadyDone, DtsError
from dts_tools.cli.options import (
    RUN,
    again_option,
    include_option,
    json_option,
    no_followers_option,
    tasks_option,
    wait_option,
)
from dts_tools.cli.task_actions import BY, Outcome, change_runs, first_names, outcomes_of, print_outcomes
from dts_tools.output.console import print_line, print_note
from dts_tools.output.exit_codes import ExitCode

if TYPE_CHECKING:
    from common.domain.status import Answer
    from dts_tools.cli.connection import TaskConnection

_RETRIED = {
    "OK": (ExitCode.OK, "waits to run again"),
    "SAME": (ExitCode.OK, "waits to run again already"),
    "STALE_STATE": (ExitCode.REFUSED, "refused: it has not ended yet"),
    "TERMINAL": (ExitCode.REFUSED, "refused: it succeeded; submit it again to repeat it"),
    "CONFLICT": (ExitCode.REFUSED, "refused: its files can't be replaced by these"),
    "FULL": (ExitCode.FAILED, "left: the task queue has no room for it"),
    "NOT_FOUND": (ExitCode.NOT_FOUND, "not found"),
}


def _one_machine(_ctx: click.Context, _option: click.Parameter, machines: tuple[str, ...]) -> str | None:
    if len(machines) > 1:
        raise click.UsageError("--machine can be given only once. Add the next machine when the first has succeeded")
    return machines[0] if machines else None


@click.command(short_help="Run again what failed or was cancelled.")
@click.argument("task_ids", metavar="RUN...", nargs=-1, type=RUN)
@click.option("--open", is_flag=True, help="Repair all open work, or that of the jobs named instead of runs.")
@click.option(
    "--also",
    type=click.Choice(
        [
            "cancelled",
            "missed",
            "not-started",
            "outdated",
            "schedule-changed",
            "schedule-paused",
            "superseded",
            "unknown",
        ]
    ),
    multiple=True,
    help="With --open: also run the days that are not done for this reason. Repeatable.",
)
@click.option("--one-at-a-time", is_flag=True, help="With --open: start each run after the end of the one before.")
@click.option(
    "--yes",
    "-y",
    is_flag=True,
    help="With --open: start without asking. --from asks only if it has a warning; this skips that question.",
)
@wait_option
@click.option("--all", "everything", is_flag=True, help="Submit all its steps again, and print the new run's id.")
@click.option(
    "--machine",
    metavar="AGENT",
    multiple=True,
    callback=_one_machine,
    help="Run only the onEach steps, on this agent, which the run left out (dts server).",
)
@click.option(
    "--from",
    "from_steps",
    metavar="STEP",
    multiple=True,
    help="Start a new run of the job's newest revision from this step, with the results of the others (dts server). "
    "Several runs start together, or with --wait one after the other.",
)
@no_followers_option
@again_option
@include_option
@json_option
@tasks_option
@click.pass_context
def retry(ctx: click.Context, /, task_ids: Sequence[str], wait: bool, **options: Any) -> None:
    """Run failed or cancelled work again.

    Use this after you have fixed the cause of a failure. Name the runs, or use --open to repair all open work, which is
    work of jobs that failed or was not done, and that nobody has repaired or closed yet.

    \b
    Examples:
      dts retry --open
      dts retry --open payout --also missed
      dts retry release#42 --wait
      dts retry release#42 --machine web4
      dts retry etl#4 etl#5 --from convert --wait
      dts list --status FAILED | cut -f1 | xargs -r dts retry
      dts retry --include '*.py' --include requirements.txt 01JC5W3N8Q0000000000000000

    A retried task starts from the beginning, without the progress that it had reported, and gets all its automatic
    retries again. Its history keeps the earlier results.

    In a run with steps, the steps that were skipped because of the failure now continue. Steps that need the retried
    one and have `when: always` or `when: failure` run again, and the retry is refused while one of them is ready or
    running. No other successful step is repeated, unless a rollback, or a clean-up with `undoes`, has undone it.

    A retry of many tasks stops when the queue is three quarters full, so that new work still fits. The tasks of one
    workflow are always retried together. Several runs of one job are retried oldest first, but may run at the same
    time.

    A task keeps the files that it was submitted with. With --include, the task and the rest of its workflow get these
    files instead. That also works for tasks that are still waiting, which keep their start time. It is refused for runs
    of jobs.

    \b
    Exit codes: 0 it waits to run (with --wait: it succeeded) · 1 it failed again · 3 not found
      4 it or its clean-up has not ended, it succeeded, its work is done, or it can't take the files or machine
      5 no server
      With several runs, 1 if some are left because the queue is full, 0 if all were retried now or before,
      and otherwise the highest code. With --open, 2 if you did not agree, and 4 if some work is left undone.
    """
    from dts_tools.cli.connection import open_tasks
    from dts_tools.cli.following import attempts_so_far, follow_run
    from dts_tools.cli.retry_checks import oldest_first
    from dts_tools.cli.run_names import FoundRun, run_to_change

    machine, as_json = options["machine"], options["as_json"]
    _check_ways(options, task_ids)
    _repair_if_asked(ctx, task_ids, options, wait=wait)
    if wait and as_json and len(task_ids) > 1:
        raise click.UsageError("--wait with --json prints one run; name only one.")
    with open_tasks(ctx, options["redis_url"]) as connection:
        if options["from_steps"]:
            from dts_tools.cli.from_step import run_from_steps

            ctx.exit(run_from_steps(connection, task_ids, options, wait=wait))
        before = attempts_so_far(connection, [run_to_change(connection, name) for name in task_ids if wait])
        request = _Retry(connection, options)
        changed = change_runs(connection, task_ids, request.tasks, request.workflow, partial(oldest_first, connection))
        outcomes = list(changed)
        if not (machine or options["everything"] or options["include"]):
            outcomes = request.checks.explain(outcomes, as_json=as_json)
        code: int = print_outcomes(outcomes, as_json=as_json, waits=wait)
        for run in (run for run in outcomes if not run.code):
            if wait:
                code = max(
                    code, follow_run(connection, FoundRun(run.id, run.is_workflow), as_json=as_json, skipped=before)
                )
            elif options["everything"] and not as_json:
                print_line(run.id)
        ctx.exit(code)


def _check_ways(options: Mapping[str, Any], names: Sequence[str]) -> None:
    """Refuse options that exclude each other."""
    machine = options["machine"]
    if machine == "" or sum(map(bool, (machine, options["everything"], options["include"], options["from_steps"]))) > 1:
        raise click.UsageError(
            "--machine takes the name of an agent. --machine, --all, --from and --include can't be combined."
        )
    if options["again"] and (machine or options["include"] or options["open"]):
        raise click.UsageError("--again can't be combined with --machine, --include or --open.")
    # Insisting retries a task alone, which lends it an admin's trust. A list from a pipe must not get that.
    if options["again"] and len(names) > 1 and not (options["everything"] or options["from_steps"]):
        raise click.UsageError("--again takes only one run, except with --all or --from.")
    if options["no_followers"] and (machine or options["include"]):
        raise click.UsageError("--no-followers can't be combined with --machine or --include.")


def _repair_if_asked(ctx: click.Context, names: Sequence[str], options: Mapping[str, Any], *, wait: bool) -> None:
    """Carry out --open and exit. Without it, check that runs are named."""
    from dts_tools.cli.connection import open_tasks
    from dts_tools.cli.open_retry import retry_open

    if options["one_at_a_time"] and not options["open"]:
        raise click.UsageError("--one-at-a-time needs --open.")
    if options["also"] and not options["open"]:
        raise click.UsageError("--also needs --open.")
    if options["yes"] and not (options["open"] or options["from_steps"]):
        raise click.UsageError("--yes needs --open or --from. Other retries don't ask.")
    if options["open"]:
        ways = {"from_steps": "--from", "everything": "--all", "machine": "--machine", "include": "--include"}
        if other := next((flag for name, flag in ways.items() if options[name]), None):
            raise click.UsageError(f"--open can't be combined with {other}. Name runs instead of --open.")
        with open_tasks(ctx, options["redis_url"]) as connection:
            ctx.exit(retry_open(connection, names, options, wait=wait))
    if not names:
        raise click.UsageError("Missing argument 'RUN...'. To repair all open work, use --open.")


class _Retry:
    """The requests of one command."""

    def __init__(self, connection: TaskConnection, options: Mapping[str, Any]) -> None:
        from dts_tools.cli.insisting import through_api
        from dts_tools.cli.retry_checks import RetryChecks

        connection = through_api(connection) if options["again"] else connection
        self._followers = not options["no_followers"]
        self.checks = RetryChecks(connection)
        self._connection, self._options, self._include = connection, options, options["include"]
        self.reasons, self.meanings = dict[str, str](), dict(_RETRIED)
        if options["again"]:
            advice = "refused: it succeeded; repeat it with `dts run JOB -p NAME=VALUE --again`"
            self.meanings["TERMINAL"] = (ExitCode.REFUSED, advice)

    def tasks(self, task_ids: Sequence[str]) -> list[Outcome]:
        answers = self._retry_with_files(task_ids) if self._include else self._retry(self._connection, task_ids)
        return outcomes_of(task_ids, answers, self.meanings, self.reasons)

    def workflow(self, workflow_id: str) -> Outcome:
        from dts_tools.cli.insisting import start_or_insist
        from dts_tools.cli.workflow_retry import repeat, retry_failed, retry_on_machine, retry_with_files

        if self._include:
            return retry_with_files(self._connection, workflow_id, self._include)
        if machine := self._options["machine"]:
            return retry_on_machine(self._connection, workflow_id, machine)
        if self._options["everything"]:
            start = partial(repeat, self._connection, workflow_id, followers=self._followers)
        else:
            self.checks.before_retry([workflow_id], workflows=True)
            start = partial(retry_failed, self._connection, workflow_id, followers=self._followers)
        return start_or_insist(self._connection, start, again=self._options["again"])

    def _send(self, task_ids: Sequence[str]) -> Sequence[Answer]:
        return self._connection.tasks.retry(task_ids, BY, followers=self._followers)

    def _send_checked(self, task_ids: Sequence[str]) -> Sequence[Answer]:
        """Retry tasks, and note the reason for each whose work is done."""
        from common.domain.status import Answer
        from dts_tools.cli.insisting import start_or_insist

        try:
            answers = start_or_insist(self._connection, partial(self._send, task_ids), again=self._options["again"])
            refused = [task_id for task_id, answer in zip(task_ids, answers, strict=True) if answer is Answer.CONFLICT]
            reasons = {task_id: self.checks.why_refused(task_id) for task_id in refused}
        except AlreadyDone as refusal:
            answers = [Answer.CONFLICT] * len(task_ids)
            reasons = dict.fromkeys(task_ids, str(refusal))
        for task_id, reason in reasons.items():
            self.reasons[task_id] = f"refused: {reason}"
            if self._options["as_json"]:
                print_note(f"{task_id}: refused: {reason}")
        return answers

    def _retry(self, connection: TaskConnection, task_ids: Sequence[str]) -> Sequence[Answer]:
        from dts_tools.cli.revision_notes import old_code_notes, progress_notes, retry_warnings, revision_notes

        afresh = progress_notes(connection, task_ids=task_ids)
        self.checks.before_retry(task_ids)
        answers = self._send_checked(task_ids)
        early = [task_id for task_id, answer in zip(task_ids, answers, strict=True) if answer == "STALE_STATE"]
        self.reasons.update(_held_back(connection, early, alone=len(task_ids) == 1))
        retried = [task_id for task_id, answer in zip(task_ids, answers, strict=True) if answer.done]
        _note_rest(connection, retried)
        old_code = [] if self._include else old_code_notes(connection, task_ids=retried)
        for note in (
            *revision_notes(connection, task_ids=retried),
            *retry_warnings(connection, task_ids=retried),
            *old_code,
        ):
            print_note(note)
        if retried and afresh:
            print_note(*afresh)
        if len(task_ids) > 1 and "FULL" not in answers:
            refused = [task_id for task_id, answer in zip(task_ids, answers, strict=True) if not answer.done]
            if harmless := _retried_otherwise(connection, refused, set(task_ids)):
                self.reasons.update(harmless)
                self.meanings.update(STALE_STATE=_RETRIED["SAME"], TERMINAL=_RETRIED["SAME"])
        return answers

    def _retry_with_files(self, task_ids: Sequence[str]) -> Sequence[Answer]:
        from dts_tools.cli.new_files import NewFiles

        files = NewFiles(self._connection, self._include)
        answers = {task_id: files.give_to(task_id) for task_id in dict.fromkeys(task_ids)}
        ended = [task_id for task_id, answer in answers.items() if not answer]
        retried = dict(zip(ended, self._retry(self._connection, ended), strict=True)) if ended else {}
        self.reasons.update(files.reasons)
        self.meanings["OK"] = ExitCode.OK, "waits to run again, with the new files"
        for task_id in (task_id for task_id in answers if self._options["as_json"] and answers[task_id] == "CONFLICT"):
            print_note(f"{task_id}: {self.reasons[task_id]}")
        return [answers[task_id] or retried[task_id] for task_id in task_ids]


def _held_back(connection: TaskConnection, task_ids: Sequence[str], *, alone: bool) -> dict[str, str]:
    """Return the reason for those of these refused tasks that have ended themselves."""
    from common.features.stage5.jobs.approval_reports import why_retry_waits

    advice = ". Retry after its end" if alone else ", or it can't run again at all; retry it alone to see which"
    reasons, workflow = {}, cache(connection.tasks.workflow)
    with suppress(DtsError):
        for task_id in task_ids:
            task = connection.tasks.get(task_id)
            if task and task.status.final:
                show = f": `dts get {task.workflow}`" if task.workflow else ""
                why = task.workflow and why_retry_waits(workflow(task.workflow))
                why = why or f"a task that depends on it is ready or running{advice}"
                reasons[task_id] = f"refused: {why}{show}"
    return reasons


def _retried_otherwise(connection: TaskConnection, refused: Sequence[str], named: set[str]) -> dict[str, str]:
    """Return a text for each refused task if none of them needs a retry of its own, and otherwise nothing."""
    texts, workflow = {}, cache(connection.tasks.workflow)
    with suppress(DtsError):
        for task_id in refused:
            task = connection.tasks.get(task_id)
            if task is None:
                return {}
            if task.workflow and (workflow(task.workflow) or {}).get("parent") in named:
                texts[task_id] = "retried with its outer run"
            elif task.status not in ("FAILED", "CANCELLED") and any(
                entry["verb"] == "retry" for entry in connection.tasks.history(task_id)
            ):
                texts[task_id] = "retried before"
            else:
                return {}
        return texts
    return {}


def _note_rest(connection: TaskConnection, task_ids: Sequence[str]) -> None:
    """Name the workflows of these retried tasks that can't succeed without more retries, or an approval."""
    from dts_tools.cli.approval_notes import ApprovalNotes

    seen: set[str] = set()
    # The retry is stored, so this advice must not fail the command.
    with suppress(DtsError):
        for task_id in task_ids:
            if "." not in task_id or task_id in seen:
                continue
            task = connection.tasks.get(task_id)
            found = connection.tasks.workflow(task.workflow) if task and task.workflow else None
            members = found["tasks"] if found else []
            seen.update(one["taskId"] for one in members)
            left = _unsuccessful_tasks(members)
            if found and left:
                print_note(
                    f"Still failed, cancelled or skipped in {found['workflowId']}: {first_names(left)}. "
                    f"`dts retry {found['workflowId']}` runs the rest of the workflow."
                )
            if found and any(member.get("approval") or member.get("behind") for member in members):
                ApprovalNotes(connection).of_retry(found["workflowId"])


def _unsuccessful_tasks(members: Sequence[Mapping[str, Any]]) -> list[str]:
    """Return the names of a workflow's tasks that failed, were cancelled, or were skipped because of that."""
    handlers = {one["name"]: one["needs"] for one in members if one["skipped"] and one["when"] == "failure"}
    fine = {one["name"] for one in members if one["status"] == "SUCCESS" or one.get("failureAllowed")}
    while unneeded := {name for name in handlers.keys() - fine if fine.issuperset(handlers[name])}:
        fine |= unneeded
    return [one["name"] for one in members if one["status"] in ("FAILED", "CANCELLED") and one["name"] not in fine]
