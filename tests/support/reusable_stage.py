"""A stage whose servers stay for all tests of a file, while its roles start again for each of them."""

import os
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from unittest.mock import patch

from common.redis_client.connect import connect
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.cluster.launch import is_server
from dts_tools.lab.home import ClusterMember
from dts_tools.lab.processes import KILL, end
from dts_tools.lab.stages import RoleCounts, stage
from tests.support.shared_stage import on_shared_servers

SETTINGS = {"DTS_SESSION": "1.5", "DTS_GRACE": "0.3", "DTS_SLOTS": "3"}
"""If a stall ends a session, only the leader changes."""


class ReusableStage:
    """To start servers and load the code of the roles takes most of the time of a short test."""

    def __init__(self, place_of: Callable[[str], str], home: Path, number: str, profile: str, lease: float) -> None:
        self._plan = home.with_suffix(".plan")
        settings = {**SETTINGS, "DTS_LEASE": str(lease), "DTS_FAILPOINT": f"@{self._plan}"}
        if profile == "real":
            self._lasts = on_shared_servers(place_of, home, number, RoleCounts(agents=2), settings)
        else:
            spec = stage(number)
            env = spec.with_own_user(settings)
            self._lasts = Cluster.owned(home, spec, profile, sizes=RoleCounts(agents=2), env=env)
        self._cluster = self._lasts.__enter__()
        self._end_roles()

    @contextmanager
    def played(self, failpoint: str, tuning: str = "off") -> Iterator[Cluster]:
        """Start all roles, with what is to happen to one of them; afterwards neither they nor their data are left."""
        cluster = self._cluster
        self._plan.write_text(failpoint)
        try:
            with patch.dict(os.environ, DTS_TUNING=tuning):
                cluster._starter._start_together([member.name for member in self._roles()])
            yield cluster
        finally:
            self._end_roles()

    def close(self) -> None:
        self._lasts.__exit__(None, None, None)

    def _roles(self) -> list[ClusterMember]:
        return [member for member in self._cluster.members() if not is_server(member)]

    def _end_roles(self) -> None:
        self._plan.unlink(missing_ok=True)
        alive = [member for member in self._roles() if member.process.alive()]
        # Agents first: they hand back what they hold. An agent whose fence is gone has its own process.
        for agents in (True, False):
            group = [member for member in alive if (member.role == "agent") == agents]
            bodies = [member.body for member in group]
            end([member.process for member in group])
            end(bodies, KILL)
        with closing(connect(self._cluster.redis_url)) as redis:
            redis.flushdb()
