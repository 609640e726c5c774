"""FollowerStore: the starts of jobs with `after` that are due."""

import json
from collections.abc import Mapping

from common.domain.errors import InvalidJob
from common.domain.status import Answer
from common.redis_client.connect import redis_errors
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from common.text.phrases import decode_phrases, encode_phrases, phrase
from stage5_ops.automation.jobs.documents import SkippedStart
from stage5_ops.automation.open_work.rules.pieces import Piece
from stage5_ops.base.job_keys import JobKeys


class FollowerStore:
    """Thread-safe; raises Unavailable. Repeating a call is safe."""

    def __init__(self, store: TaskStore, by: str) -> None:
        self._redis, self._keys, self._by = store.redis, JobKeys(store.keys), by
        self._scripts = Scripts(store.redis, store.keys, f"{__package__}.scripts")

    def any_waiting(self) -> bool:
        """Return whether a follower has to start, now or later."""
        with redis_errors():
            return bool(self._redis.exists(self._keys.after_due))

    def due(self, now: float, limit: int) -> list[tuple[str, str]]:
        """Return the members of after:due whose time has come, each with its value in after:ends."""
        keys = self._keys
        due = self._scripts.call("due_followers", self._by, [keys.after_due], [int(now * 1000) + 1, limit])
        with redis_errors():
            notes = self._redis.hmget(keys.after_ends, due) if due else []
        return list(zip(due, map(str, notes), strict=True))

    def trouble(self, member: str) -> str | None:
        """Return why a start has failed; '' before its first try, and None if it is not due."""
        with redis_errors():
            if self._redis.zscore(self._keys.after_due, member) is None:
                return None
            why = str(self._redis.hget(self._keys.after_troubles, member) or "")
        return next(iter(decode_phrases(why)), why)

    def postpone(self, member: str, why: str, seconds: float) -> bool:
        """Try a start again after `seconds`, or forget it if `why` is ''. Returns True at its first failure."""
        keys = [self._keys.after_due, self._keys.after_ends, self._keys.after_troubles]
        args: list[str | int] = [member, encode_phrases([why]) or why, int(seconds * 1000)]
        return bool(self._scripts.call("postpone_follower", self._by, keys, args))

    def skip(self, member: str, job_id: str, skip: SkippedStart) -> bool:
        """Forget a start, and keep its reason with the job. Returns False instead if it is listed as waiting."""
        keys = [self._keys.after_due, self._keys.job(job_id), self._keys.after_troubles]
        return bool(self._scripts.call("skip_follower", self._by, keys, [member, json.dumps(skip)]) == "OK")

    def skip_refused(self, member: str, job_id: str, skip: SkippedStart, owed: Mapping[str, object]) -> None:
        """Forget a start that the gate has refused. `owed` is its work, as in open_work/scripts/owing.lua."""
        self._scripts.call("skip_refused_follower", self._by, [], [member, job_id, json.dumps(skip), json.dumps(owed)])

    def wait_for_inputs(self, member: str, piece: Piece) -> None:
        """Keep a start in the record of its piece, until that has its inputs. Raises InvalidJob after a change."""
        self._check(self._scripts.call("wait_for_inputs", self._by, [], [member, json.dumps(piece.document())]))

    def leave_out_if_paused(self, member: str, job_id: str, skip: SkippedStart, owed: Mapping[str, object]) -> bool:
        """Like `skip`, but only if a pause or a restore stops this start. Returns whether one does."""
        args = [member, job_id, json.dumps(skip), json.dumps(owed)]
        return self._check(self._scripts.call("leave_out_follower", self._by, [], args))

    def _check(self, answer: str) -> bool:
        if answer == Answer.STALE_STATE:
            raise InvalidJob(phrase("flow.changed", "the job was changed at the same time"))
        return answer == Answer.OK
