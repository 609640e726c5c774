"""Reads the metrics of all processes of a stage, for the claims of a scenario."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from http.client import HTTPException

from prometheus_client.parser import text_string_to_metric_families

from common.contracts import Registry
from common.domain.errors import Unavailable
from common.rpc.providers import provider_addresses, provider_group
from dts_tools.lab.http import open_url

METRICS = provider_group("metrics")
"""The registry group of all processes with metrics."""
WITHIN = 2.0


@dataclass(frozen=True, slots=True)
class MetricSample:
    """A line of the metrics of one process."""

    name: str
    labels: Mapping[str, str]
    value: float


def scrape(registry: Registry | None, name: str = "") -> Sequence[MetricSample]:
    """Return the current metrics of all processes that answer, or only those that begin with `name`."""
    try:
        addresses = provider_addresses(registry.members(METRICS)) if registry else []
    except Unavailable:
        return []
    return [figure for address in addresses for figure in _scrape_one(address, name)]


def _scrape_one(address: str, name: str) -> list[MetricSample]:
    try:
        with open_url(f"http://{address}/metrics", timeout=WITHIN) as answer:
            text = answer.read().decode()
    except OSError, HTTPException:
        return []
    if name:
        # To parse all lines takes much longer than to get them.
        text = "\n".join(line for line in text.split("\n") if line.startswith(name))
    families = text_string_to_metric_families(text)
    return [MetricSample(sample.name, sample.labels, sample.value) for family in families for sample in family.samples]
