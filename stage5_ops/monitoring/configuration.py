"""Writes the configuration of Prometheus and Alertmanager for one running system, from the files in this folder."""

import os
import re
from collections.abc import Mapping
from dataclasses import dataclass
from importlib.resources import files
from math import ceil
from pathlib import Path

PROMETHEUS, ALERTMANAGER, RULES, TOKEN = "prometheus.yml", "alertmanager.yml", ("rules.yml", "alerts.yml"), "dts-token"
SECONDS = {"s": 1, "m": 60, "h": 3600}
PATIENCE = re.compile(
    r"(?P<before>\[|\boffset |\bfor: |\b(?:scrape|evaluation|refresh|group)_interval: |\bgroup_wait: )"
    r"(?P<count>\d+)(?P<unit>[smh])"
)
"""Finds the durations that `speed_up` shortens: intervals, ranges and waiting times, but not values in conditions."""
LEAST = {"for: ": 8}
"""The shortest `for`, in seconds. Prometheus needs five to read the metrics of a new process the first time."""


@dataclass(frozen=True, slots=True)
class MonitoringAddresses:
    """The addresses of the monitored API and of the monitoring servers, as host:port."""

    api_url: str
    token: str
    alertmanager: str
    receiver: str
    hurry: int = 1
    """By which factor intervals and waiting times are shortened."""
    ca: str = ""
    """The CA certificates to trust for the API, in PEM format; those of this machine if empty."""


def write(folder: Path, site: MonitoringAddresses) -> None:
    """Write all configuration files into a folder. Only its owner should be able to read it."""
    changes: Mapping[str, dict[str, str]] = {
        PROMETHEUS: {"http://127.0.0.1:8080/": f"{site.api_url.rstrip('/')}/", "127.0.0.1:9093": site.alertmanager},
        ALERTMANAGER: {"127.0.0.1:9095": site.receiver},
    }
    if site.ca:
        (folder / "dts-ca.pem").write_text(site.ca)
        changes[PROMETHEUS]["  authorization:"] = "  tls_config: {ca_file: dts-ca.pem}\n        authorization:"
    for name in (PROMETHEUS, ALERTMANAGER, *RULES):
        text = files(__package__).joinpath(name).read_text(encoding="utf-8")
        (folder / name).write_text(speed_up(_changed(text, changes.get(name, {})), site.hurry))
    with os.fdopen(os.open(folder / TOKEN, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "w") as token:
        token.write(site.token)


def speed_up(text: str, by: int) -> str:
    """Divide all intervals and waiting times in a configuration, but not below what Prometheus needs."""

    def sooner(found: re.Match[str]) -> str:
        seconds = ceil(int(found["count"]) * SECONDS[found["unit"]] / by)
        return f"{found['before']}{max(seconds, LEAST.get(found['before'], 1))}s"

    return PATIENCE.sub(sooner, text) if by > 1 else text


def _changed(text: str, changes: Mapping[str, str]) -> str:
    for old, new in changes.items():
        if text.count(old) != 1:
            raise AssertionError(f"the file contains {old!r} {text.count(old)} times instead of once")
        text = text.replace(old, new)
    return text
