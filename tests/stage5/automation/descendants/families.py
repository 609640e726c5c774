"""A stepped store in which running tasks submit others, as the holders of their tokens do."""

from typing import Any

from common.clock import SystemClock
from common.domain.ids import IdGenerator
from common.domain.result import Reason, failure, success
from common.domain.task import Submission
from common.features.stage5.trust import Submitter, Trust
from common.features.workflows.admission import admit_run
from common.features.workflows.workflow import Workflow
from common.text.phrases import id_of
from tests.stage5.automation.jobs.flows.stepped import ANN, Flows, workflow

IDS = IdGenerator(SystemClock())


class Families(Flows):
    def trust(self, parent: str, attempt: int = 0) -> Trust:
        return Trust(submitter=Submitter(parent, attempt or self.task(parent).attempt) if parent else None)

    def add(self, parent: str, *task_ids: str, attempt: int = 0, **fields: Any) -> list[str]:
        """Submit tasks as `parent`, or as a person if that is ''. Returns the answers, or the ids of their reasons."""
        trust, fields = self.trust(parent, attempt), {"content": "true", "submits": True, **fields}
        tasks = [Submission.of(task_id=task_id, **fields).with_trust(trust) for task_id in task_ids]
        return [id_of(found.reason) or found.answer for found in self.store.submit(tasks, ANN, IDS)]

    def add_flow(self, parent: str, workflow_id: str, steps: dict[str, dict[str, Any]]) -> str:
        admitted = admit_run(self.store, Workflow.of(workflow(steps)).with_trust(self.trust(parent)))
        found = self.store.put_workflow(workflow_id, admitted, ANN)
        return id_of(found.reason) or found.answer

    def chain(self, *task_ids: str, below: str = "") -> None:
        """Start tasks of which each submits the next."""
        for parent, task_id in zip((below, *task_ids), task_ids, strict=False):
            assert self.add(parent, task_id) == ["OK"]
            self.start(task_id)

    def start(self, task_id: str) -> None:
        self.settle()
        self.backend.run(task_id, "agent-1")

    def end(self, *task_ids: str, ok: bool = True) -> None:
        for task_id in task_ids:
            self.backend.ends(self.task(task_id), success() if ok else failure(Reason.EXIT_CODE, "no", exit_code=1))

    def states(self, *task_ids: str) -> list[str]:
        tasks = map(self.task, task_ids)
        return ["STOPPING" if task.cancel_requested and not task.status.final else task.status for task in tasks]
