"""EpochConflict: why the store refuses the current leader, and what helps."""

from dataclasses import dataclass

FIRST_EPOCH_OF_REDIS = 10**15
"""The registry in Redis counts microseconds since 1970. ZooKeeper's epochs are far below that."""


@dataclass(frozen=True, slots=True)
class EpochConflict:
    """The leader has `epoch`, but the larger `stored` is in the store's `key`."""

    epoch: int
    stored: int
    key: str

    @property
    def zookeeper_can_continue(self) -> bool:
        """Whether ZooKeeper may count on from the stored epoch. From one of Redis, it would block the way back."""
        return self.stored < FIRST_EPOCH_OF_REDIS

    @property
    def cause(self) -> str:
        return (
            f"no task is assigned, because the leader's epoch {self.epoch} is below the one in Redis. "
            "That one is from another registry, or from before this registry lost its data"
        )

    def advice(self, *, in_zookeeper: bool) -> str:
        if in_zookeeper and self.zookeeper_can_continue:
            return (
                "the leader corrects this once all running schedulers are in its ZooKeeper. If it lasts for a minute, "
                "stop the schedulers that have another DTS_ZOOKEEPER, or can't reach it"
            )
        return f"stop all schedulers that use another registry, then run: dts redis SET {self.key} 0"
