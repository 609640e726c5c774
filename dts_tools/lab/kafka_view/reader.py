"""Reads the partitions of the bus: their offsets, and a few messages of each."""

import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from kafka import TopicPartition
from kafka.admin import OffsetSpec

from common.queues.kafka.bus import (
    DISPATCH_TOPIC,
    HEARTBEAT_TOPIC,
    LOG_TOPIC,
    MANAGER_GROUP,
    STATUS_TOPIC,
    status_topic,
)
from common.queues.kafka.client.connections import REQUEST_TIMEOUT
from common.queues.kafka.client.errors import kafka_errors
from common.queues.kafka.client.internals import Consumer
from common.queues.kafka.queue import DEAD_LETTER_SUFFIX
from dts_tools.lab.kafka_view.connections import ReadOnlyConnections
from dts_tools.lab.kafka_view.summaries import summarize

LAST = 3
"""How many of a partition's last messages are read."""


@dataclass(frozen=True, slots=True)
class Partition:
    """A partition, with the messages from `begin` to before `end`. The name of its topic has no namespace."""

    topic: str
    number: int
    group: str
    begin: int
    end: int
    committed: int | None
    summaries: Mapping[int, str] = field(default_factory=dict)
    """Some of its messages by offset."""

    @property
    def lag(self) -> int | None:
        """How many of its messages the group has not committed; None without a group."""
        if not self.group:
            return None
        return max(0, self.end - max(self.begin, self.committed or 0))

    @property
    def shown_offsets(self) -> list[int]:
        """The offsets of the first uncommitted message and of the last ones. Dead letters are only counted."""
        if self.topic.endswith(DEAD_LETTER_SUFFIX):
            return []
        offsets = set(range(max(self.begin, self.end - LAST), self.end))
        if self.lag:
            offsets.add(self.end - self.lag)
        return sorted(offsets)


class TopicReader:
    """Reads the topics of one namespace, and fetches each message once. Not thread-safe. Methods raise Unavailable."""

    def __init__(self, link: ReadOnlyConnections, namespace: str) -> None:
        self._link = link
        self._prefix = status_topic(namespace).name.removesuffix(STATUS_TOPIC)
        self._groups = {
            STATUS_TOPIC: f"{self._prefix}{MANAGER_GROUP}",
            LOG_TOPIC: f"{self._prefix}{MANAGER_GROUP}-logs",
        }
        self._consumer: Consumer | None = None
        self._known: dict[TopicPartition, Partition] = {}
        self._has_heartbeats = False

    def has_heartbeats(self) -> bool:
        """Return whether the topic for heartbeats has been created."""
        if not self._has_heartbeats:
            self._has_heartbeats = f"{self._prefix}{HEARTBEAT_TOPIC}" in self._link.topics()
        return self._has_heartbeats

    def group_members(self) -> dict[str, list[str]]:
        """Return the task-managers that get "status" and "logs"."""
        groups = {"status": self._groups[STATUS_TOPIC], "logs": self._groups[LOG_TOPIC]}
        with self._link.admin() as admin:
            found = admin.describe_groups(list(groups.values()))
        return {
            kind: sorted({member["client_id"] for member in found[name]["members"]}) for kind, name in groups.items()
        }

    def partitions(self) -> Sequence[Partition]:
        """Return the partitions of all topics that exist, in order."""
        partitions = self._read_offsets()
        summaries = {place: self._known_summaries(place, partition) for place, partition in partitions.items()}
        missing = {
            place: offsets
            for place, partition in partitions.items()
            if (offsets := [offset for offset in partition.shown_offsets if offset not in summaries[place]])
        }
        with kafka_errors():
            for place, offset, raw in self._fetch(missing):
                summaries[place][offset] = summarize(partitions[place].topic, raw)
        self._known = {place: replace(partition, summaries=summaries[place]) for place, partition in partitions.items()}
        return list(self._known.values())

    def close(self) -> None:
        if self._consumer is not None:
            self._consumer.close(autocommit=False, timeout_ms=0)
            self._consumer = None
        self._link.close()

    def _read_offsets(self) -> dict[TopicPartition, Partition]:
        with self._link.admin() as admin:
            places = sorted(
                TopicPartition(topic["name"], partition["partition_index"])
                for topic in admin.describe_topics()
                if self._is_ours(topic["name"])
                for partition in topic["partitions"]
            )
            if not places:
                return {}
            # Commits are read first, so that none is beyond its partition's end.
            commits = admin.list_group_offsets(dict.fromkeys(self._groups.values()))
            begins = admin.list_partition_offsets(dict.fromkeys(places, OffsetSpec.EARLIEST))
            ends = admin.list_partition_offsets(dict.fromkeys(places, OffsetSpec.LATEST))
        found = {}
        for place in places:
            topic = place.topic.removeprefix(self._prefix)
            group = self._groups.get(topic, "")
            commit = commits.get(group, {}).get(place)
            committed = commit.offset if commit and commit.offset >= 0 else None
            found[place] = Partition(topic, place.partition, group, begins[place].offset, ends[place].offset, committed)
        return found

    def _is_ours(self, name: str) -> bool:
        shared = [f"{self._prefix}{topic}" for topic in (STATUS_TOPIC, LOG_TOPIC, HEARTBEAT_TOPIC)]
        return name.removesuffix(DEAD_LETTER_SUFFIX) in shared or name.startswith(f"{self._prefix}{DISPATCH_TOPIC}.")

    def _known_summaries(self, place: TopicPartition, partition: Partition) -> dict[int, str]:
        before = self._known.get(place)
        if before is None or before.end > partition.end:
            # The topic is new, or was deleted and created again.
            return {}
        return {offset: summary for offset, summary in before.summaries.items() if offset in partition.shown_offsets}

    def _fetch(self, wanted: Mapping[TopicPartition, Sequence[int]]) -> list[tuple[TopicPartition, int, bytes]]:
        """Return the messages at these offsets, except those that don't arrive in time."""
        if self._consumer is None:
            self._consumer = self._link.sampler()
        consumer = self._consumer
        found = []
        left = dict(wanted)
        deadline = time.monotonic() + REQUEST_TIMEOUT
        if left:
            consumer.assign(list(left))
        for place, offsets in left.items():
            consumer.seek(place, offsets[0])
            consumer.resume(place)
        while any(left.values()) and time.monotonic() < deadline:
            for place, records in consumer.poll(100).items():
                found += [
                    (place, record.offset, record.value or b"") for record in records if record.offset in left[place]
                ]
                left[place] = [offset for offset in left[place] if offset > records[-1].offset]
                if left[place]:
                    consumer.seek(place, left[place][0])
                else:
                    consumer.pause(place)
        return found
