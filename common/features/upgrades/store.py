"""Tracks features that all schedulers and task-managers must have, because each runs its own scripts."""

import json
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from contextvars import ContextVar

from common.domain.errors import Rejected
from common.domain.status import Answer
from common.features.upgrades.versions import JOINED_AGENTS, PAUSES, PROJECTS, STAGE_5_FEATURES, STEPS
from common.process.release import release
from common.redis_client.connect import redis_errors
from common.store.base import milliseconds
from common.store.clock import ClockOperations, ClockReading

UPGRADE = "`dts docs upgrade` explains it"
_STEP_FIELDS = "a step with params, onlyIf, allowFailure, forEach, atOnce, stopAfter, requireAll or a list in onEach"
_NOT_FIELDS = {JOINED_AGENTS: "an agent that joins", PROJECTS: "a project", PAUSES: "a pause of jobs"}
_marking = ContextVar("marking", default=True)


@contextmanager
def only_checking() -> Iterator[None]:
    """For dry runs: in this block, `require` marks nothing as used, so processes that lack it can still start."""
    before = _marking.set(False)
    try:
        yield
    finally:
        _marking.reset(before)


def is_only_checking() -> bool:
    """Return whether the caller is in a block of `only_checking`."""
    return not _marking.get()


class Features(ClockOperations):
    """Refuses a feature until all processes have it. Thread-safe.

    Once a feature has been used, processes that lack it can't start.
    """

    def announce(self, process: str, features: Iterable[str], seconds: float, *, boot_id: str = "") -> set[str]:
        """Store the release and features of a process for the next `seconds`. Returns the features that are in use."""
        args = _announcement(features, seconds, boot_id)
        return set(self._scripts.call("announce", process, self._feature_keys(), args))

    def announce_and_watch_clock(
        self, process: str, features: Iterable[str], seconds: float, *, boot_id: str = ""
    ) -> tuple[set[str], ClockReading]:
        """Like `announce`, but also check the store's clock for jumps, so that an idle system needs no extra call."""
        args = [*_announcement(features, seconds, boot_id), "1"]
        now, chores, *used = self._scripts.call("announce", process, self._feature_keys(), args)
        return set(used), ClockReading(int(now) / 1000, bool(chores))

    def require(self, features: Iterable[str], refusal: type[Rejected]) -> None:
        """Mark features as used. Call this before storing anything that needs them.

        Raises `refusal` if a process lacks one of the features, and Unavailable.
        """
        wanted = list(features)
        # This is never cached, because a restore or a failover can bring back a store without a mark.
        used = self.used_features() if wanted else set()
        for feature in wanted:
            if feature in used:
                continue
            of_stage_5 = feature in STAGE_5_FEATURES
            args: list[str | int] = [feature, int(of_stage_5), int(_marking.get())]
            answer, *lacking = self._scripts.call("enable", "", self._feature_keys(), args)
            if Answer(answer).done:
                continue
            if of_stage_5:
                raise refusal(_needs_stage_5(feature, lacking))
            needs = f"the field `{feature}` can only be used when all schedulers and task-managers are upgraded"
            raise refusal(f"{needs}; too old: {', '.join(sorted(lacking))}. {UPGRADE}")

    def used_features(self) -> set[str]:
        """Return the features that are in use."""
        with redis_errors():
            return set(map(str, self._redis.smembers(self.keys.used_features)))

    def announced_boots(self) -> dict[str, str]:
        """Return the boot of each announced process, or "" if it is unknown. Expired announcements are included."""
        with redis_errors():
            announced = self._redis.hgetall(self.keys.announced_features)
        return {str(process): _field_of(text, "boot") for process, text in announced.items()}

    def running_schedulers(self) -> set[str]:
        """Return the names of the schedulers whose announcements have not expired, whatever their registry."""
        running = self._running()
        return {process.removeprefix("scheduler ") for process in running if process.startswith("scheduler ")}

    def running_managers(self) -> set[str]:
        """Like `running_schedulers`, for task-managers."""
        return {process.removeprefix("manager ") for process in self._running() if process.startswith("manager ")}

    def running_versions(self) -> set[str]:
        """Return the versions of the schedulers and task-managers whose announcements have not expired."""
        return {_field_of(text, "version") for text in self._running().values()}

    def _running(self) -> dict[str, str | bytes]:
        with redis_errors():
            now, _ = self._redis.time()
            announced = self._redis.hgetall(self.keys.announced_features)
        return {str(process): text for process, text in announced.items() if _expiry_of(text) > now}

    def _feature_keys(self) -> list[str]:
        return [self.keys.announced_features, self.keys.used_features]


def _announcement(features: Iterable[str], seconds: float, boot_id: str) -> list[str]:
    announced = {"features": ",".join(features), "boot": boot_id, "version": release()}
    return [str(milliseconds(seconds)), json.dumps(announced)]


def _field_of(announcement: str | bytes, name: str) -> str:
    # It may have been changed by hand.
    with suppress(ValueError, TypeError, KeyError):
        return str(json.loads(announcement)[name])
    return ""


def _expiry_of(announcement: str | bytes) -> float:
    with suppress(ValueError, TypeError, KeyError):
        return float(json.loads(announcement)["expires"]) / 1000
    return 0.0


def _needs_stage_5(feature: str, lacking: Sequence[str]) -> str:
    no_field = _NOT_FIELDS.get(feature)
    field = _STEP_FIELDS if feature == STEPS else f"`{feature.replace(':', ': ')}`"
    what = no_field or field
    needs = f"{what} needs stage 5 (`dts server` or `dts up 5`)"
    if lacking:
        why = f"these are of an earlier stage or release: {', '.join(sorted(lacking))}. Replace them"
    else:
        why = "no scheduler or task-manager of it is running. Start one"
    return f"{needs}, but {why}{'' if no_field else ', or leave the field out'}. {UPGRADE}"
