"""Reads from Prometheus which alerts are firing, for the system page."""

import json
from collections.abc import Mapping, Sequence
from typing import Any

import urllib3

from common.clock import Clock
from common.domain.errors import Unavailable
from dts_client.tls import trusting
from stage4_api.manager.poller import Poller

EVERY, SOON = 5.0, 0.4
"""Seconds between two reads, and how many a page waits for the first."""
WITHIN = urllib3.Timeout(connect=2, read=5)
WORST_FIRST = ("critical", "warning", "info")


def alert_poller(prometheus: str, clock: Clock) -> Poller[Sequence[Mapping[str, str]]]:
    """Return a service that reads the alerts while somebody looks at them."""
    return Poller("alerts", lambda: firing_alerts(prometheus), clock, EVERY, SOON)


def firing_alerts(prometheus: str) -> Sequence[Mapping[str, str]]:
    """Return the firing alerts, the most severe first. Raises Unavailable."""
    context = trusting() if prometheus.startswith("https:") else None
    try:
        with urllib3.PoolManager(timeout=WITHIN, retries=False, ssl_context=context) as pool:
            answer = pool.request("GET", f"{prometheus.rstrip('/')}/api/v1/alerts")
            found = json.loads(answer.data)["data"]["alerts"]
            shown = [_alert_row(one) for one in found if one["state"] == "firing"]
    except urllib3.exceptions.HTTPError as error:
        raise Unavailable(f"Prometheus does not answer: {error}") from error
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        raise Unavailable("DTS_PROMETHEUS_URL is not the address of a Prometheus") from error
    return sorted(shown, key=lambda one: (_rank(one["severity"]), one["since"]))


def _alert_row(alert: Mapping[str, Any]) -> Mapping[str, str]:
    labels, notes = alert["labels"], alert["annotations"]
    return {
        "name": str(labels["alertname"]),
        "severity": str(labels.get("severity", "info")),
        "summary": str(notes.get("summary", "")),
        "runbook": str(notes.get("runbook_url", "")).partition("docs/runbooks.md#")[2],
        "since": str(alert["activeAt"]),
    }


def _rank(severity: str) -> int:
    return WORST_FIRST.index(severity) if severity in WORST_FIRST else len(WORST_FIRST)
