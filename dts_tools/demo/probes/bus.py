"""Probes for queues, heartbeats and dead letters."""

import json
from collections.abc import Callable, Sequence

from common.domain.messages import agent_loads
from common.store.keys import Keys
from common.text.formatting import json_object
from dts_tools.demo.engine.names import STATUS_TOPIC
from dts_tools.demo.engine.observer import HEAD
from dts_tools.demo.engine.probe import Probe, at_least_one
from dts_tools.demo.engine.snapshot import SystemSnapshot


def queue_length(queue: Callable[[Keys], str], expected: int) -> Probe:
    """The list has so many elements."""
    return Probe(
        lambda picture: picture.queues[queue(picture.names.keys)].length,
        expected,
        lambda names: names.redis_cli("LLEN", queue(names.keys)),
    )


def dead_letter(task: str, reason: str) -> Probe:
    """A message about the task is in the dead-letter list, with this reason."""

    def see(picture: SystemSnapshot) -> str:
        marker = json.dumps(picture.names.id(task))
        for letter in map(json_object, _dead_letters(picture)):
            if marker in str(letter.get("body", "")):
                given = str(letter.get("reason", ""))
                return reason if reason in given else given
        return "no dead letter"

    return Probe(see, reason, lambda names: names.redis_cli("LRANGE", _dead_key(names.keys), 0, HEAD - 1))


def heartbeats_from(count: int) -> Probe:
    """So many agents sent a heartbeat lately."""
    return Probe(
        lambda picture: len(picture.beats),
        count,
        lambda names: names.heartbeats(),
        resized=lambda size: heartbeats_from(size.roles["agent"]),
    )


def busy(task: str) -> Probe:
    """The task's agent reported a higher load than all others in three heartbeats.

    After the third one, the leader has read at least one of them. The probe remembers the first such heartbeat of
    each boot.
    """
    first: dict[str, int] = {}

    def see(picture: SystemSnapshot) -> bool:
        known = agent_loads(picture.beats.values())
        mine = picture.beats.get(picture.task(task).fields.get("agent", ""))
        others = [load for agent, load in known.items() if mine and agent != mine.agent]
        if mine is None or not others or known[mine.agent] <= max(others):
            first.clear()
            return False
        return mine.number >= first.setdefault(mine.boot, mine.number) + 2

    return Probe(see, True, lambda names: names.heartbeats())


def waits_for_managers(count: int) -> Probe:
    """At least so many messages from agents wait for a manager; 0 means none."""

    def see(picture: SystemSnapshot) -> int | str:
        queue = picture.names.keys.status_queue
        if not any(
            destination.name == queue or destination.name.endswith(STATUS_TOPIC) for destination in picture.traffic
        ):
            return "the bus can't be read"
        waiting = _waiting(picture, queue, STATUS_TOPIC)
        return min(waiting, count) if count else waiting

    return Probe(see, count, lambda names: names.waiting_for_managers(), counts_messages=True)


def manager_dead_letters(count: int) -> Probe:
    """So many invalid messages to managers are stored as dead letters."""

    def see(picture: SystemSnapshot) -> int:
        keys = picture.names.keys
        return _waiting(picture, keys.dead_letters(keys.status_queue), f"{STATUS_TOPIC}.dlq")

    return Probe(see, count, lambda names: names.bus_dead())


def refused(*answers: str, times: int = 1) -> Probe:
    """Managers refused updates with each of these answers, at least so many `times`."""
    return Probe(
        lambda picture: sorted(answer for answer in answers if picture.refused.get(answer, 0) >= times),
        sorted(at_least_one(answers)),
        lambda names: names.redis_cli("HGETALL", names.keys.refused_updates),
    )


def _waiting(picture: SystemSnapshot, queue: str, topic: str) -> int:
    return sum(
        destination.waiting
        for destination in picture.traffic
        if destination.name == queue or destination.name.endswith(topic)
    )


def _dead_key(keys: Keys) -> str:
    return keys.dead_letters(keys.tasks_queue)


def _dead_letters(picture: SystemSnapshot) -> Sequence[str]:
    return picture.queues[_dead_key(picture.names.keys)].head
