"""Takes steps from the store, and stores what was decided about them. Internal."""

from itertools import chain

from common.domain.formatting import compact_json
from common.domain.phrases import encode_phrases
from common.domain.result import Reason
from common.domain.stage5.steps import OPEN, VALUES
from common.domain.status import Answer, Status
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from common.transports.redis.client import redis_errors
from common.transports.redis.hashes import read_hashes
from stage5_ops.automation.jobs.flows.keys import DUE
from stage5_ops.automation.jobs.flows.steps import End, Resolved, Step, Wait

_REASONS: dict[Status, str] = {Status.FAILED: Reason.EXECUTOR_ERROR, Status.CANCELLED: Reason.CANCELLED}


class StepStore:
    """Thread-safe; raises Unavailable. Repeating a call is safe."""

    def __init__(self, store: TaskStore, by: str = "") -> None:
        self._redis, self._keys, self._by = store.redis, store.keys, by
        self._due = store.keys.namespace + DUE
        self._scripts = Scripts(store.redis, store.keys, f"{__package__}.scripts")

    def take(self, limit: int) -> tuple[list[Step], bool]:
        """Return steps to decide on, and whether there are more. Without a `commit`, a step is due again after 5 s."""
        left, ids = self._scripts.call("take_steps", self._by, [self._due, self._keys.delayed], [limit])
        hashes = read_hashes(self._redis, [self._keys.task(task_id) for task_id in ids]) if ids else []
        # A step may have been cancelled or retried between the two requests.
        steps = [
            Step(task_id, fields)
            for task_id, fields in zip(ids, hashes, strict=True)
            if fields.get("status") == Status.PENDING
            and fields.get("unresolved") in (VALUES, OPEN)
            and "waitsFor" not in fields
        ]
        return steps, bool(left)

    def commit(self, step: Step, outcome: Resolved | End | Wait) -> Answer:
        """Store a decision. STALE_STATE if the step has changed since it was read."""
        fields = dict(outcome.fields)
        match outcome:
            case Resolved():
                decision = ["ready" if step.plan.kind else "run", "", ""]
            case Wait(why=why):
                decision = ["again" if outcome.again else "soon" if outcome.interrupted else "wait", "", ""]
                if why:
                    fields |= {"waiting": compact_json({"because": why}), "waitingIds": encode_phrases([why])}
            case End(status=status):
                usual = _REASONS.get(status, "")
                decision = [status, outcome.reason or usual, outcome.error]
                if ids := encode_phrases([outcome.error]):
                    fields["errorIds"] = ids
                if outcome.returned:
                    fields["returned"] = outcome.returned
        get = step.fields.get
        seen = [step.task_id, get("createdAt", ""), get("unresolved", ""), get("stepRound", "0"), get("stepWakes", "")]
        keys, args = [self._keys.task(step.task_id), self._keys.delayed], [*seen, *decision, *chain(*fields.items())]
        return Answer(self._scripts.call("resolve_step", self._by, keys, args))

    def due_before(self, time: float, limit: int) -> list[str]:
        """Return the steps that no task-manager has taken since this time, in seconds since 1970."""
        with redis_errors():
            return [str(task_id) for task_id in self._redis.zrangebyscore(self._due, "-inf", time * 1000, 0, limit)]
