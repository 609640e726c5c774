"""Probes for metrics and alerts."""

from collections.abc import Callable, Iterable
from typing import Literal

from dts_tools.demo.engine.metrics import METRICS
from dts_tools.demo.engine.probe import NO_REGISTRY, Probe
from dts_tools.demo.engine.snapshot import SystemSnapshot

Over = Callable[[Iterable[float]], float]
INFO = "dts_info"
"""A metric of which each process has one line."""


def metrics_exporters(count: int) -> Probe:
    """So many processes are registered as exporters of metrics, and answer."""

    def see(picture: SystemSnapshot) -> int | str:
        return sum(sample.name == INFO for sample in picture.figures(INFO)) if picture.registry else NO_REGISTRY

    return Probe(
        see,
        count,
        lambda names: names.members(METRICS),
        local=True,
        resized=lambda size: metrics_exporters(size.processes),
    )


def metric(name: str, value: float, *, over: Over = sum, at_least: bool = False, **labels: str) -> Probe:
    """The metric has this value, combined over all processes by `over`. Only lines with these `labels` count."""

    def see(picture: SystemSnapshot) -> float | str:
        found = [
            sample.value
            for sample in picture.figures(name)
            if sample.name == name and labels.items() <= dict(sample.labels).items()
        ]
        if not found:
            return "no such metric"
        seen = over(found)
        return min(seen, value) if at_least else seen

    wanted = name + "".join(f'.*{label}="{text}"' for label, text in labels.items())
    return Probe(see, float(value), lambda _: f"{SCRAPE} | grep '{wanted}'", local=True)


def alert(kind: str, state: Literal["firing", "clear"]) -> Probe:
    """The task-managers report a problem of this kind, or have checked that there is none."""

    def see(picture: SystemSnapshot) -> dict[str, str] | str:
        kinds = picture.read_problems()
        if kinds is None:
            return "no list of problems"
        if kind in kinds:
            return {kind: "firing"}
        if "check-failing" in kinds:
            return "an incomplete list of problems"
        return {kind: "clear"}

    return Probe(see, {kind: state}, lambda _: "dts status")


SCRAPE = (
    'for at in $(curl -s -H "Authorization: Bearer $DTS_API_TOKEN" "$DTS_API_URL/metrics/targets" '
    "| grep -oE '[0-9.]+:[0-9]+'); do curl -s \"http://$at/metrics\"; done"
)
"""A shell command that prints the metrics of all processes."""
