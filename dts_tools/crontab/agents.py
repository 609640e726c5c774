"""Chooses the defaults of an import by what the agents support."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from common.features.stage5.fields import WAIT
from dts_tools.crontab.plan import ImportOptions
from dts_tools.crontab.run_limit import fewest_slots


def for_agents(options: ImportOptions, agents: Sequence[Mapping[str, Any]], *, storing: bool = False) -> ImportOptions:
    """Return the options with the defaults that suit these agents. With `storing`, no agent means stage 5."""
    options = replace(options, slots=fewest_slots(agents, options.labels or {}))
    live = [agent for agent in agents if agent["state"] != "gone"]
    wait = bool(live or storing) and all(WAIT not in agent["lacks"] for agent in live)
    return replace(options, new_users=any(agent.get("joined") or agent.get("users") for agent in agents), new_wait=wait)
