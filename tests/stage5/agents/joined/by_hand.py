"""A joined agent whose requests a test sends one by one."""

import secrets
from typing import Any

import urllib3

from common.features.upgrades.versions import FIELDS
from dts_tools.lab.until import until
from stage5_ops.base.agent_api.protocol import PREFIX, credential_hash
from tests.stage5.roles import WITHIN, Roles


class AgentByHand:
    """Joins at once."""

    def __init__(self, system: Roles, name: str) -> None:
        self._url, self._credential, self._beats = system.url + PREFIX, secrets.token_hex(32), 0
        self.boot = secrets.token_hex(13)
        until(lambda: system.ask("GET", "/agents")[0] == 200, WITHIN)
        token = system.ask("POST", "/join-tokens", {})[1]["token"]
        joined = self.post("join", token=token, agent=name, credentialHash=credential_hash(self._credential))
        assert joined.get("agent") == name, joined

    def post(self, name: str, **body: Any) -> Any:
        """Return the answer, or the problem."""
        headers = {"Authorization": f"Bearer {self._credential}"}
        with urllib3.PoolManager(retries=False, timeout=WITHIN) as pool:
            return pool.request("POST", self._url + name, json=body, headers=headers).json()

    def lease(self) -> Any:
        return self.post("lease", boot=self.boot, info={"slots": 3, "types": ["SHELL"], "fields": FIELDS})

    def renew(self, *held: Any) -> Any:
        """Take the lease again if it has ended, and send a heartbeat."""
        self._beats += 1
        beat = {"number": self._beats, "running": len(held), "free": 3 - len(held), "waiting": [], "held": held}
        self.lease()
        return self.post("renew", boot=self.boot, heartbeat=beat | {"cpu": 0.25})

    def start_next(self) -> Any:
        """Wait for an attempt, start it, and return it."""

        def started() -> Any:
            self.renew()
            assigned = self.post("poll", boot=self.boot).get("assigned", [])[:1]
            grants = self.post("start", boot=self.boot, attempts=assigned).get("grants")
            return grants and grants[0]["task"] and assigned[0]

        return until(started, WITHIN, every=0.1, what="a task")

    def finish(self, attempt: Any) -> Any:
        end = attempt | {"boot": self.boot, "status": "SUCCESS", "exitCode": 0}
        return self.post("report", boot=self.boot, ends=[end])["ends"][0]
