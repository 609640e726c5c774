"""Finds strategies by name."""

from collections.abc import Callable, Iterable, Mapping
from importlib.metadata import EntryPoint

from common.contracts import Strategy
from common.domain.errors import BadSetting
from common.process.extensions import find_extensions, load_extension
from common.strategies.built_in import ConsistentHash, LabelMatch, LeastLoad, Random, RoundRobin, Weighted
from common.strategies.guard import GuardedStrategy

GROUP = "dts.strategies"

_BUILT_IN: Mapping[str, Callable[[], Strategy]] = {
    "random": Random,
    "round-robin": RoundRobin,
    "least-load": LeastLoad,
    "weighted": Weighted,
    "consistent-hash": ConsistentHash,
    "label-match": LabelMatch,
}


def load_strategies(settings: Mapping[str, str], installed: Iterable[EntryPoint] | None = None) -> dict[str, Strategy]:
    """Create all strategies, by name: built-in ones, then those of installed packages, then those in the settings.

    Later ones replace earlier ones with the same name. An installed package adds a strategy with an entry point in
    the group "dts.strategies":

        [project.entry-points."dts.strategies"]
        cheapest = "my_package.prices:Cheapest"

    The entry point, or "module:attr" in the settings, names a class or function that returns a strategy when called
    without arguments. Raises BadSetting with the name and the reason if a strategy can't be loaded.
    """
    found = {name: make() for name, make in _BUILT_IN.items()}
    points = find_extensions("strategy", GROUP, settings, installed)
    return found | {name: _load_strategy(point) for name, point in points.items()}


def guard_custom_strategies(strategies: Mapping[str, Strategy]) -> dict[str, Strategy]:
    """Return the strategies, with each custom one wrapped so that its errors and hangs are caught."""
    return {
        name: strategy if type(strategy) in _BUILT_IN.values() else GuardedStrategy(strategy)
        for name, strategy in strategies.items()
    }


def check_strategy(name: str, known: Mapping[str, Strategy]) -> None:
    """Raise BadSetting, which lists the existing strategies, if the name is unknown."""
    if name not in known:
        raise BadSetting(f"there is no strategy {name!r}; strategies: {', '.join(sorted(known))}")


def _load_strategy(point: EntryPoint) -> Strategy:
    strategy: Strategy = load_extension("strategy", point, lambda make: make())
    if not callable(strategy):
        raise BadSetting(
            f"strategy {point.name}: the object from {point.value!r} can't be called with (task, candidates)"
        )
    return strategy
