"""Gives stored tasks new code. They keep their ids, so an old and a new one can't both run."""

from common.domain.batches import batches
from common.domain.errors import InvalidTask, NeedsAdmin
from common.domain.ids import name_of
from common.domain.status import Answer, Status
from common.domain.task import Task
from common.domain.tracing import caller
from common.features.admission.admit import admit, admit_retry
from common.features.workflows.steps import step_name
from common.store import SCRIPT_BATCH_SIZE
from common.store.tasks import TaskStore
from stage5_ops.base.store.tasks import StoredTask, read_tasks
from stage5_ops.history.bundles.documents import ReplacedFiles
from stage5_ops.history.bundles.store import BundleIndex

_OF_A_JOB = "it belongs to a run of a job, which keeps the files of its revision; apply the job, and start a new run"
_WITHOUT_FILES = "it has no files, and runs the code that its agent has; retry it without new files"
_TRUSTED = (
    "only an admin can change the files of a trusted task that sends notifications, shares a limit, "
    "or has a result that other tasks may use"
)
_REFUSALS = {
    Answer.STALE_STATE: "it is running with its old files; wait for its end, or cancel it first",
    Answer.TERMINAL: "it succeeded; submit it again to repeat it",
    Answer.NOT_FOUND: "it can't be brought back from the archive; submit it again",
}


def replace_files(store: TaskStore, task: Task, bundle_id: str, by: str) -> ReplacedFiles:
    """Give the bundle to a task, and to the tasks of its workflow that had the same one. Raises Rejected."""
    run = store.workflows([task.workflow])[0] if task.workflow else None
    if task.job or task.trust.origin or (run and (run.job_id or run.workflow.jobs)):
        raise InvalidTask(_OF_A_JOB)
    if not task.spec.files:
        raise InvalidTask(_WITHOUT_FILES)
    if task.spec.files != bundle_id and task.status in (Status.RUNNING, Status.SUCCESS):
        raise InvalidTask(_REFUSALS[Answer.TERMINAL if task.status.final else Answer.STALE_STATE])
    admit_retry(store, [task.task_id])
    steps = (
        [step for step in store.get_many_or_errors(run.only_steps().task_ids) if isinstance(step, Task)] if run else []
    )
    given = run.new_files if run else {}

    def next_files(step: Task) -> str:
        return given.get(step_name(name_of(step.task_id, step.workflow)), step.spec.files)

    steps = [step for step in steps if next_files(step) in (task.spec.files, next_files(task), bundle_id)]
    new = {"files": bundle_id, "task_id": None}
    admit(store, [each.as_submission().model_copy(update=new) for each in (task, *steps)])

    members, step_ids = run.task_ids if run else [], {step.task_id for step in steps}
    store.bring_back([task.task_id, *members])
    stored = zip(members, read_tasks(store, members, StoredTask.item_of), strict=True)
    others = [name for name, member in stored if (member.item_of or name) in step_ids and name != task.task_id]
    index, answers = BundleIndex(store), dict[str, Answer]()
    # The named task comes last, so that a repeat after a crash still finds the old bundle there.
    for ids in batches([*others, task.task_id], SCRIPT_BATCH_SIZE):
        answers |= index.replace(ids, task.created_at, bundle_id, by, admin=caller.get().trusted)
    if Answer.FENCED in answers.values():
        raise NeedsAdmin(_TRUSTED)
    if Answer.OK not in answers.values() and (why := _REFUSALS.get(answers[task.task_id])):
        raise InvalidTask(why)
    changed, same, running = (
        [task_id for task_id, answer in answers.items() if answer is wanted]
        for wanted in (Answer.OK, Answer.SAME, Answer.STALE_STATE)
    )
    return {"changed": changed, "same": same, "running": running}
