"""Orders the tests that reach some changes, and cuts the list at a number of seconds."""

from collections import defaultdict
from collections.abc import Collection, Iterable
from dataclasses import dataclass
from itertools import accumulate

from tests.runner.budget import machine_seconds, serial_seconds
from tests.runner.plan import CHEAP, QUICK
from tests.runner.times import Record


@dataclass(frozen=True, slots=True)
class Choice:
    """One expensive test, or all other tests of a file. The seconds are those of budget.py."""

    name: str
    machine: float = 0.0
    serial: float = 0.0
    wall: float = 0.0

    @property
    def cost(self) -> float:
        return max(self.machine, self.serial)


def in_order(changes: Iterable[Collection[str]], record: Record) -> list[Choice]:
    """Return the tests in the files of each change, the cheapest first.

    The changes take turns by the time that each has had, so one that thousands of tests reach can't crowd out the rest.
    """
    of_file = _choices_of_files(record)
    position: dict[Choice, float] = {}
    for files in changes:
        choices = sorted((choice for file in files for choice in of_file[file]), key=_cheapest_first)
        for choice, spent in zip(choices, accumulate(choice.cost for choice in choices), strict=True):
            position[choice] = min(spent, position.get(choice, spent))
    return sorted(position, key=lambda choice: (position[choice], choice.name))


def split(choices: Iterable[Choice], seconds: float) -> tuple[list[Choice], list[Choice]]:
    """Return the choices that fit into the time, and the rest."""
    chosen, rest = [], []
    machine = serial = 0.0
    for choice in choices:
        if max(machine + choice.machine, serial + choice.serial, choice.wall) >= seconds:
            rest.append(choice)
            continue
        chosen.append(choice)
        machine += choice.machine
        serial += choice.serial
    return chosen, rest


def seconds_of(choices: Collection[Choice]) -> float:
    machine = sum(choice.machine for choice in choices)
    serial = sum(choice.serial for choice in choices)
    return max(machine, serial, *(choice.wall for choice in choices))


def _choices_of_files(record: Record) -> dict[str, list[Choice]]:
    """Each file has a choice with its own name, even without cheap tests, because it may have got new tests."""
    entries = defaultdict(list, {file: [] for file in record.files})
    for entry in record.entries:
        entries[entry.file if entry.part in (QUICK, CHEAP) else entry.name].append(entry)
    choices = defaultdict(list)
    for name, found in entries.items():
        machine = sum(map(machine_seconds, found))
        serial = sum(map(serial_seconds, found))
        wall = sum(entry.wall for entry in found)
        choices[name.partition("::")[0]].append(Choice(name, machine, serial, wall))
    return choices


def _cheapest_first(choice: Choice) -> tuple[float, str]:
    return choice.cost, choice.name
