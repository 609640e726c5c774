"""Converts a picture of a system to panels of rows. Each panel names commands that show the same data."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any
from urllib.parse import unquote

from common.rpc.providers import TASK_MANAGER, provider_group
from common.text.formatting import json_object
from dts_tools.demo.engine.scenario import AGENTS, BUS, LOGS, MANAGERS, PROCESSES, QUEUES, SCHEDULERS, TASKS
from dts_tools.demo.engine.snapshot import (
    MessageSnapshot,
    PartitionSnapshot,
    RegistrySnapshot,
    SystemSnapshot,
    TaskSnapshot,
    TopicSnapshot,
)
from dts_tools.demo.engine.texts import Texts, load
from dts_tools.output.console import STATUS_STYLES, Cell, status_cell

TOPICS = "topics"
"""The panel that BUS stands for if the bus is Kafka."""
MESSAGES = "messages"
ALL = (TASKS, QUEUES, MANAGERS, BUS, MESSAGES, SCHEDULERS, AGENTS, PROCESSES)
"""The panels of `dts look`, in this order."""
STATE_STYLES = {"running": "green", "frozen": "cyan", "stopped": "yellow", "dead": "bold red"}
MANY, FEW = 4, 2
"""How many of a task's last statuses are shown on a wide and on a narrow terminal."""
LOG_LINES = 4

Content = str | Cell | tuple[Cell, ...]


@dataclass(frozen=True, slots=True)
class Row:
    """One line of a panel. `key` identifies it within the panel, also in later pictures."""

    key: str
    cells: Sequence[Content]
    moving: Content = ""
    """A last cell that changes all the time, such as the time left. Its changes are not highlighted."""
    notable: bool = False
    """Whether it is among the last rows to be left out, like a dead process or a backlog."""


@dataclass(frozen=True, slots=True)
class Panel:
    """One panel: its rows under column headings; `commands` show the same data."""

    id: str
    commands: Sequence[str]
    columns: Sequence[str]
    rows: Sequence[Row]
    hidden: int = 0
    """How many more rows there are."""
    problem: str = field(default="", kw_only=True)
    """Why its rows can't be read."""

    def brief(self, rows: int) -> Panel:
        """Return the panel with at most `rows` rows, and without empty queues."""
        full = [row for row in self.rows if self.id != QUEUES or row == self.rows[0] or row.cells[2]]
        kept = sorted(full, key=lambda row: not row.notable)[:rows]
        return replace(self, rows=[row for row in full if row in kept], hidden=len(full) - len(kept))


def panels(
    picture: SystemSnapshot, which: Sequence[str] = ALL, *, statuses: int = MANY, phrases: Texts | None = None
) -> list[Panel]:
    """Return the panels in the order of `which`, without those that the stage has no data for. If Redis can't be
    reached, only panels that don't need it are returned. Without `phrases`, the cells are in English.
    """
    words = phrases or load("dts_tools.demo.terminal.phrases", "en")
    makers: Mapping[str, Callable[[SystemSnapshot], Panel]] = {
        TASKS: lambda picture: _tasks(picture, statuses, words),
        QUEUES: _queues,
        SCHEDULERS: lambda picture: _schedulers(picture, words),
        BUS: lambda picture: _bus(picture, words),
        MESSAGES: lambda picture: _messages(picture, words),
        MANAGERS: _api,
        AGENTS: lambda picture: _agents(picture, words),
        PROCESSES: lambda picture: _processes(picture, words),
        LOGS: _logs,
    }
    return [makers[name](picture) for name in which if _has_panel(picture, name)]


def panels_for_scripts(picture: SystemSnapshot) -> list[Panel]:
    """Return the panels of a pipe. Scripts find BUS there with every bus, also beside the partitions of Kafka."""
    found = panels(picture)
    if picture.names.kafka and picture.beats:
        found.append(_traffic(picture, load("dts_tools.demo.terminal.phrases", "en")))
    return found


def _has_panel(picture: SystemSnapshot, name: str) -> bool:
    if name in (PROCESSES, LOGS):
        return True
    if name == SCHEDULERS and picture.names.zookeeper:
        return True
    if name == BUS and picture.names.kafka:
        return True
    if name == MESSAGES:
        return bool(picture.names.kafka and picture.topics)
    known = picture.registry or RegistrySnapshot()
    has = {SCHEDULERS: bool(known.schedulers), BUS: bool(picture.beats), MANAGERS: bool(known.managers)}
    return has.get(name, True) and not picture.away


def counts(picture: SystemSnapshot) -> list[Cell]:
    """Return the number of tasks in each status, without zeros."""
    found = [status_cell(status) for status, number in picture.counts.items() if number]
    return [Cell(f"{cell.text} {picture.counts[cell.text]}", cell.style) for cell in found]


def plain(content: Content) -> str:
    """Return a cell's content as text without styles."""
    parts = content if isinstance(content, tuple) else (content,)
    return "".join(part.text if isinstance(part, Cell) else part for part in parts)


def _tasks(picture: SystemSnapshot, statuses: int, words: Texts) -> Panel:
    names = picture.names
    newest = next(iter(picture.tasks), "<taskId>")
    commands = (
        names.redis_cli("ZRANGE", names.keys.all_tasks, 0, 7, "REV"),
        names.redis_cli("HGETALL", names.keys.task(newest)),
        names.redis_cli("LRANGE", names.keys.history(newest), 0, -1),
    )
    rows = [Row(task.id, _task_cells(task, statuses, words)) for task in picture.tasks.values()]
    return Panel(TASKS, commands, ("task", "status", "attempt", "last_change", "output"), rows)


def _task_cells(task: TaskSnapshot, statuses: int, words: Texts) -> Sequence[Content]:
    last: Mapping[str, Any] = task.history[-1] if task.history else {}
    verb = last.get("verb", "")
    change = words("cell.change", verb=words.get(f"verb.{verb}") or verb, by=last.get("by", "")) if last else ""
    history = tuple(_status_history(task, statuses))
    return task.id, history, task.fields.get("attempt", ""), change, _printed(task, words)


def _status_history(task: TaskSnapshot, many: int) -> Iterator[Cell]:
    cut = len(task.trail) > many
    # The ellipsis replaces one status, so that the next column has room to say who made the change.
    last = task.trail[-(max(FEW, many - 1) if cut else many) :] or [task.status]
    if cut:
        yield Cell("… → ", "dim")
    for place, status in enumerate(last):
        if place:
            yield Cell(" → ", "dim")
        now = place == len(last) - 1
        yield status_cell(status) if now else Cell(status, f"dim {STATUS_STYLES.get(status, '')}")


def _printed(task: TaskSnapshot, words: Texts) -> Content:
    """Return the last line of the task's output or, if it failed, the reason."""
    fields = task.fields
    if reason := fields.get("reason"):
        error = words.get(f"failure.{reason}", code=fields.get("exitCode", "")) or fields.get("error", "")
        return Cell(f"{reason}: {error}".rstrip(": "), "red")
    lines = (task.log or fields.get("result", "")).split("\n")
    return next((line for line in reversed(lines) if line.strip()), "")


def _queues(picture: SystemSnapshot) -> Panel:
    names, keys = picture.names, picture.names.keys
    dead = keys.dead_letters(keys.tasks_queue)
    order = (keys.tasks_queue, keys.pending, keys.delayed, dead)
    commands = (
        names.redis_cli("LRANGE", keys.tasks_queue, 0, -1),
        names.redis_cli("ZRANGE", keys.pending, 0, -1),
        names.redis_cli("ZRANGE", keys.delayed, 0, -1),
        names.redis_cli("LRANGE", dead, 0, -1),
    )
    rows = []
    for key in order:
        queue = picture.queues[key]
        head = next(iter(queue.head), "")
        style = "bold" if queue.length else "dim"
        rows.append(Row(key, (key, Cell(str(queue.length), style), _dead_letter(head) if key == dead else head)))
    return Panel(QUEUES, commands, ("queue", "waiting", "first"), rows)


def _dead_letter(text: str) -> Content:
    letter = json_object(text)
    if not letter:
        return text
    return (Cell(str(letter.get("reason", "")), "red"), Cell(" ← ", "dim"), Cell(str(letter.get("body", ""))))


def _schedulers(picture: SystemSnapshot, words: Texts) -> Panel:
    known = picture.registry
    commands = (picture.names.members("live-schedulers"), picture.names.leader("scheduler"))
    columns = ("scheduler", "role", "epoch", "pid")
    if known is None:
        return Panel(SCHEDULERS, commands, columns, (), problem=words("panel.unreadable", server="ZooKeeper"))
    candidates = {node.owner for node in picture.election}
    rows = list(_election_rows(picture, known, words))
    for name in sorted(known.schedulers.keys() - candidates):
        role = _role(known, words, leads=name == known.leader)
        rows.append(Row(name, (name, *role, str(known.schedulers[name].get("pid", "")))))
    if picture.election:
        return Panel(SCHEDULERS, commands[::-1], (*columns, "node", "watches"), rows)
    return Panel(SCHEDULERS, commands, columns, rows)


def _election_rows(picture: SystemSnapshot, known: RegistrySnapshot, words: Texts) -> Iterator[Row]:
    owners = {node.name: node.owner for node in picture.election}
    # A scheduler that was restarted has two nodes until its old session expires.
    newest = {node.owner: node for node in picture.election}
    for place, node in enumerate(picture.election):
        info = known.schedulers.get(node.owner, {}) if node is newest[node.owner] else {}
        role = _role(known, words, leads=place == 0 and node.owner == known.leader)
        number: Content = node.number
        if place == 1:
            number = Cell(words("cell.leads_next", node=node.number), "yellow")
        watched = ", ".join(owners[name] for name in node.watches)
        yield Row(node.name, (node.owner, *role, str(info.get("pid", "")), number, watched))


def _role(known: RegistrySnapshot, words: Texts, *, leads: bool) -> tuple[Cell, str]:
    if leads:
        return Cell(words("cell.leads"), "bold green"), str(known.epoch)
    return Cell(words("cell.stands_by"), "dim"), ""


def _bus(picture: SystemSnapshot, words: Texts) -> Panel:
    if picture.names.kafka:
        return _topics(picture, words)
    return _traffic(picture, words)


def _traffic(picture: SystemSnapshot, words: Texts) -> Panel:
    names = picture.names
    rows = []
    for destination in picture.traffic:
        style = "bold" if destination.waiting else "dim"
        sent = "" if destination.sent is None else str(destination.sent)
        rows.append(
            Row(
                destination.name,
                (destination.name, Cell(str(destination.waiting), style)),
                moving=sent,
                notable=bool(destination.waiting),
            )
        )
    if refused := _refused(picture):
        rows.append(Row("refused", (Cell(words("cell.refused"), "dim"), Cell(refused, "dim")), notable=True))
    return Panel(BUS, (names.waiting_for_managers(), names.heartbeats()), ("destination", "waiting", "sent"), rows)


def _refused(picture: SystemSnapshot) -> str:
    return ", ".join(f"{answer} {count}" for answer, count in sorted(picture.refused.items()))


def _topics(picture: SystemSnapshot, words: Texts) -> Panel:
    commands = (picture.names.waiting_for_managers(), picture.names.heartbeats())
    columns = ("topic", "partition", "end", "committed", "lag", "next_message")
    if not picture.topics:
        return Panel(TOPICS, commands, columns, (), problem=words("panel.unreadable", server="Kafka"))
    rows = [row for topic in _reports_first(picture.topics) for row in _topic_rows(topic, words)]
    if refused := _refused(picture):
        cells = (Cell(words("cell.ignored"), "dim"), "", "", "", "", Cell(refused, "dim"))
        rows.append(Row("refused", cells, notable=True))
    return Panel(TOPICS, commands, columns, rows)


def _reports_first(topics: Sequence[TopicSnapshot]) -> list[TopicSnapshot]:
    return sorted(topics, key=lambda topic: ("status", "logs", "heartbeats", "orders").index(topic.kind))


def _topic_rows(topic: TopicSnapshot, words: Texts) -> Iterator[Row]:
    """Yield a row for each partition with messages, one for all empty partitions, and one for dead letters."""
    for partition in topic.partitions:
        if partition.end:
            cells = (topic.name, str(partition.number), *_partition_cells(partition, words))
            yield Row(f"{topic.name} {partition.number}", cells, notable=bool(partition.lag))
    if empty := [partition for partition in topic.partitions if not partition.end]:
        numbers = ",".join(str(partition.number) for partition in empty)
        yield Row(topic.name, (topic.name, numbers, *_partition_cells(empty[0], words)))
    if topic.dead_letters:
        name = f"{topic.name}.dlq"
        letters = Cell(words("cell.dead_letters", count=topic.dead_letters), "red")
        yield Row(name, (name, "", "", "", "", letters), notable=True)


def _partition_cells(partition: PartitionSnapshot, words: Texts) -> Sequence[Content]:
    """Return the end, the committed offset, the lag, and the first uncommitted message or otherwise the last one."""
    offset = partition.end - (partition.lag or 1)
    labels = {message.offset: _message_label(message, words) for message in partition.messages}
    message = f"{offset}: {labels[offset]}" if offset in labels else ""
    if partition.lag is None:
        return str(partition.end), Cell(words("cell.no_group"), "dim"), "-", Cell(message, "dim")
    committed = "-" if partition.committed is None else str(partition.committed)
    style = "bold yellow" if partition.lag else "dim"
    return str(partition.end), committed, Cell(str(partition.lag), style), Cell(message, style)


def _message_label(message: MessageSnapshot, words: Texts) -> str:
    return words("cell.empty_update", sender=message.summary) if message.is_empty_update else message.summary


def _messages(picture: SystemSnapshot, words: Texts) -> Panel:
    rows = []
    for topic in _reports_first(picture.topics):
        for partition in topic.partitions:
            for message in reversed(partition.messages):
                uncommitted = partition.is_uncommitted(message)
                if uncommitted:
                    state = Cell(words("cell.uncommitted"), "bold yellow")
                else:
                    state = Cell(words("cell.committed" if topic.group else "cell.no_group"), "dim")
                place = (topic.name, str(partition.number), str(message.offset))
                rows.append(Row(" ".join(place), (*place, state, _message_label(message, words)), notable=uncommitted))
    return Panel(MESSAGES, (picture.names.told_managers(),), ("topic", "partition", "offset", "state", "message"), rows)


def _api(picture: SystemSnapshot) -> Panel:
    known, names = picture.registry or RegistrySnapshot(), picture.names
    rows = [
        Row(address, (str(info.get("manager", "")), unquote(address), str(info.get("pid", ""))))
        for address, info in sorted(known.managers.items())
    ]
    commands = (names.members(provider_group(TASK_MANAGER)), 'curl "$DTS_API_URL/readyz"')
    return Panel(MANAGERS, commands, ("manager", "address", "pid"), rows)


def _agents(picture: SystemSnapshot, words: Texts) -> Panel:
    names = picture.names
    any_agent = next(iter(picture.leases), "<agentId>")
    key = names.keys.agent(any_agent)
    commands = [names.redis_cli("HGETALL", key), names.redis_cli("PTTL", key)]
    known = picture.registry if picture.registry and picture.registry.schedulers else None
    if known:
        commands.append(names.members("live-agents"))
    rows = []
    # Shorter names come first, so that agent-2 is before agent-10.
    for name in sorted(picture.leases, key=len):
        lease = picture.leases[name]
        state = Cell(words("cell.held"), "green") if lease.fields else Cell(words("cell.over"), "bold red")
        seen = (
            ([Cell(words("cell.yes"), "green") if name in known.agents else Cell(words("cell.no"), "bold red")])
            if known
            else []
        )
        facts = [lease.fields.get(fact, "") for fact in ("slots", "pid", "boot")]
        left = words("cell.seconds", seconds=f"{lease.left:.1f}") if lease.fields else ""
        holds = str(picture.held.get(name, 0))
        beat = picture.beats.get(name)
        load = [f"{beat.own:.0%}" if beat else ""] if picture.beats else []
        rows.append(
            Row(name, (name, *seen, state, holds, *facts), moving="  ".join([left, *load]), notable=not lease.fields)
        )
    last = "left_and_load" if picture.beats else "left"
    columns = ("agent", *(["registered"] if known else []), "lease", "holds", "slots", "pid", "boot", last)
    return Panel(AGENTS, commands, columns, rows)


def _processes(picture: SystemSnapshot, words: Texts) -> Panel:
    rows = [
        Row(
            member.name,
            (
                member.name,
                Cell(words.get(f"state.{member.state}") or member.state, STATE_STYLES.get(member.state, "")),
                str(member.pid or ""),
            ),
            notable=member.state != "running",
        )
        for member in picture.members
    ]
    for process in picture.processes:
        what = words("cell.process", task=process.task_id, attempt=process.attempt, name=process.name)
        rows.append(Row(what, (what, Cell(words("state.running"), "green"), str(process.pid)), notable=True))
    commands = ["ps axeww | grep '[T]ASK_ID='"]
    if picture.members:
        commands.insert(0, "dts ps")
    return Panel(PROCESSES, commands, ("process", "state", "pid"), rows)


def _logs(picture: SystemSnapshot) -> Panel:
    rows = [
        Row(f"{agent} {place}", (agent, line), notable=place >= min(len(lines), LOG_LINES) - 2)
        for agent, lines in picture.said.items()
        for place, line in enumerate(lines[-LOG_LINES:])
    ]
    commands = [f"tail {_log(picture.names.home, agent)}" for agent in picture.said]
    return Panel(LOGS, commands, ("process", "log"), rows)


def _log(home: Path, agent: str) -> Path:
    return home / "cluster.run" / f"{agent}.log"


class ChangeTracker:
    """Compares rows with those of earlier pictures, to find recent changes. Not thread-safe."""

    def __init__(self, fresh_for: float) -> None:
        self._fresh_for = fresh_for
        self._known: dict[tuple[str, str], tuple[Sequence[Content], float]] = {}
        self._seen: set[str] = set()

    def mark(self, shown: Sequence[Panel], now: float) -> set[tuple[str, str]]:
        """Return the (panel, key) of each row that changed within the last `fresh_for` seconds.

        Rows of a panel that is shown for the first time don't count as changed.
        """
        fresh = set()
        for panel in shown:
            for row in panel.rows:
                place = panel.id, row.key
                cells, since = self._known.get(place, ((), float("-inf")))
                if cells != row.cells:
                    since = now if panel.id in self._seen else float("-inf")
                    self._known[place] = (row.cells, since)
                if now - since < self._fresh_for:
                    fresh.add(place)
            self._seen.add(panel.id)
        return fresh
