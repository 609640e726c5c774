"""`dts doctor` shows each problem once."""

from functools import partial
from pathlib import Path

import pytest
from redis import Redis

from common.process.settings import Settings
from dts_tools.doctor.report import Report
from dts_tools.doctor.verdicts import bad, ok, warn
from stage5_ops.system.problems.doctor import agents_with_one_address, same_checks
from stage5_ops.system.problems.servers_store import ExpectedServer, ExpectedServers
from tests.stage5.agents.gateway.rig import INFO, Rig

pytestmark = pytest.mark.long


def test_agents_that_are_too_old_for_several_servers_are_named(redis: Redis) -> None:
    rig = Rig(redis)
    for name, version in {"db1": "0.9.0", "db2": "0.11.0"}.items():
        rig.agent(name, leased=False).ask("lease", info=INFO | {"version": version})
    for name in "ab":
        assert not list(agents_with_one_address(rig.store))
        ExpectedServers(rig.store).add(name, ExpectedServer(name, "", f"https://{name}"))
    (warning,) = agents_with_one_address(rig.store)
    assert warning.seen.endswith("joined with: db1")


def test_a_problem_is_left_out_only_if_another_check_reports_it_as_at_least_as_bad(tmp_path: Path) -> None:
    settings = Settings.model_construct(redis_url=f"unix://{tmp_path}/s", archive_url=f"sqlite:///{tmp_path}/a.db")
    problems = [warn(name, "", "") for name in ("on-hold", "no-leader", "disk-full:server:store", "disk-full:db1")]
    report = Report(roles=[warn("hold", "", ""), ok("scheduler", "")])
    report.more["archive"] = [bad("space for archive database", "", ""), warn("archive database", "", "")]
    report.more["problems"] = [*problems, bad("archive-failing", "", "")]
    report.drop_repeats("problems", partial(same_checks, settings))
    assert [check.name for check in report.more["problems"]] == ["no-leader", "disk-full:db1", "archive-failing"]
