"""Decides which steps of a workflow are trusted, and whose results they get. It reads no store."""

from collections.abc import Callable, Sequence

from common.features.stage5.trust import FROM_TRUSTED, NOTHING, Trust, callers_trust
from common.features.workflows.step_spec import WorkflowTaskSpec
from common.features.workflows.workflow import Workflow

SHOWN = 5
"""How many names a message lists."""


def decide_inputs(workflow: Workflow, is_protected: Callable[[str], bool]) -> Workflow:
    """Return a workflow whose jobs are resolved, with the final trust of each step and with all its authors."""
    whole = workflow.trust or callers_trust()
    own_job = workflow.job_run.job_id if workflow.job_run else ""

    def is_guarded(task: WorkflowTaskSpec) -> bool:
        if not task.job_run or not task.job_run.job_id:
            return False
        job = task.job_run.job_id
        if job == own_job and not whole.trusted:
            return False
        return is_protected(job)

    decided: dict[str, Trust] = {}
    for name in workflow.in_order():
        task = workflow.tasks[name]
        own = task.trust or whole
        untrusted = [need for need in task.needs if not decided[need].trusted]
        # Whoever writes the workflow chooses what a step gets, even from trusted steps.
        withheld = untrusted if whole.trusted else task.needs
        if own.input and withheld and is_guarded(task):
            allowed_input = FROM_TRUSTED if whole.trusted else NOTHING
            own = Trust(own.trusted, allowed_input, listed(withheld))
        elif not own.trusted:
            own = Trust(untrusted_input=own.untrusted_input)
        elif own.input and untrusted:
            own = Trust(untrusted_input=listed([_described(workflow, need, own_job) for need in untrusted]))
        decided[name] = own
    authors = [who for task in workflow.tasks.values() if task.trust for who in task.trust.written_by]
    tasks = {name: task.with_trust(decided[name]) for name, task in workflow.tasks.items()}
    return workflow.model_copy(update={"tasks": tasks}).with_trust(whole.also_by(authors))


def _described(workflow: Workflow, step: str, own_job: str) -> str:
    run = workflow.tasks[step].job_run
    return f"{step} (job {run.job_id})" if run and run.job_id not in ("", own_job) else step


def listed(names: Sequence[str]) -> str:
    """Return the first names, and how many more there are."""
    return ", ".join(names[:SHOWN]) + (f" and {len(names) - SHOWN} more" if names[SHOWN:] else "")
