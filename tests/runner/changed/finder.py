"""Finds the test files that reach a changed place.

A recorded function or template is reached by the test files in its record. Anything else, like a constant, a new
function or a script, is reached by the tests of the places that use it.
"""

import functools
import operator
from collections import defaultdict, deque
from collections.abc import Iterator
from pathlib import PurePosixPath

from tests.runner.changed.definitions import NAMELESS
from tests.runner.changed.sources import Place, Sources
from tests.runner.reach.record import Reach

MAX_STEPS = 3
"""How far a search follows users in Python. Through classes that name each other, it would reach the whole project."""


class Finder:
    def __init__(self, sources: Sources, reach: Reach) -> None:
        self._sources = sources
        self._reach = reach
        self.test_files = {path for path in sources.paths if _is_test_file(path)}
        self._users: dict[Place, set[Place]] = {}
        self._moved: defaultdict[str, int] = defaultdict(int)
        """The recorded functions of files that no longer exist, by their names."""
        for path in reach.bits.keys() - sources.paths:
            for name, bits in reach.bits[path].items():
                self._moved[name] |= bits

    def tests_of(self, changed: Place) -> set[str]:
        """If no user of the place has a test, return the tests of the code around it."""
        return self._tests_at(self._with_users(changed)) or self._tests_at(set(self._surroundings(changed)))

    def _tests_at(self, places: set[Place]) -> set[str]:
        bits = functools.reduce(operator.or_, map(self._recorded, places), 0)
        return self.test_files & (self._reach.tests(bits) | {place.path for place in places})

    def _with_users(self, changed: Place) -> set[Place]:
        """Return the place, its users, their users and so on, up to recorded functions and tests."""
        seen = {changed}
        if "." in changed.name and not self._recorded(changed):
            # A method's name alone, like `get`, would find unrelated callers. So it stands for its class.
            seen.add(Place(changed.path, changed.name.rpartition(".")[0]))
        waiting = deque((place, 0) for place in seen)
        while waiting:
            place, steps = waiting.popleft()
            if place not in self._users:
                self._users[place] = set(self._find_users(place))
            new = self._users[place] - seen
            seen |= new
            steps += place.path.endswith(".py")
            if steps < MAX_STEPS:
                waiting.extend((user, steps) for user in new if user.path not in self.test_files)
        return seen

    def _recorded(self, place: Place) -> int:
        if functions := self._reach.bits.get(place.path):
            return functions.get(place.name, 0)
        return self._moved[place.name] if place.name else 0

    def _find_users(self, place: Place) -> Iterator[Place]:
        if place.path.endswith(".py"):
            yield from self._users_of_definition(place)
        elif place.path.endswith(".lua"):
            yield from self._sources.users_of_script(place.path)
        elif not self._recorded(place):
            yield from self._sources.users_of_file(place.path)

    def _users_of_definition(self, place: Place) -> Iterator[Place]:
        definitions = self._sources.definitions(place.path)
        is_cached = place.name in definitions and definitions[place.name].is_cached
        if self._recorded(place) and not is_cached:
            return
        if place.name == NAMELESS:
            yield from self._whole_file(place.path)
        elif "." not in place.name:
            yield from self._sources.users_of_name(place)
        yield from (Place(place.path, name) for name in definitions if name.startswith(f"{place.name}."))

    def _surroundings(self, place: Place) -> Iterator[Place]:
        """Yield the rest of a Python file, or the modules beside a data file, and whatever names the file."""
        file = PurePosixPath(place.path)
        if file.suffix == ".py":
            yield from self._whole_file(place.path)
            for user in self._sources.users_of_file(place.path):
                yield from self._with_users(user)
        if file.parts[0] == "examples" and len(file.parts) > 2:
            yield from self._with_users(Place("/".join(file.parts[:2])))
        elif file.suffix not in (".py", ".md"):
            for module in self._modules_beside(file):
                yield from self._whole_file(module)

    def _whole_file(self, path: str) -> list[Place]:
        names = self._sources.definitions(path).keys() | self._reach.bits.get(path, {}).keys()
        return [Place(path, name) for name in names if self._recorded(Place(path, name))]

    def _modules_beside(self, file: PurePosixPath) -> list[str]:
        """Return the Python files in the nearest folder that has any, unless that is the project's folder."""
        for folder in file.parents[:-1]:
            inside = (path for path in self._sources.paths if path.rpartition("/")[0] == str(folder))
            if modules := [path for path in inside if path.endswith(".py") and not path.endswith("__init__.py")]:
                return modules
        return []


def _is_test_file(path: str) -> bool:
    return PurePosixPath(path).full_match("tests/**/test_*.py")
