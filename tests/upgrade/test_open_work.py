"""Open, done and closed work of releases 0.21.1 and 0.22.0 keeps its state after an upgrade and after a restore."""

import json
import os
import subprocess
import sys
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest

from stage5_ops.automation.open_work.days.operations import StoreDays
from stage5_ops.automation.open_work.store import OpenWorkStore
from tests.conftest import OwnRedis
from tests.stage5.automation.open_work.nights import MONDAY, Nights
from tests.stage5.hosting.backup.helpers import dts
from tests.support.migrations import migrate
from tests.upgrade.releases import unpack

OLD_NIGHTS = """
import json, sys
from redis import Redis
from common.features.schedules.schedule import Schedule
from tests.stage5.automation.open_work.nights import DAY, MONDAY, NIGHTLY, TUESDAY, Nights
from tests.stage5.hosting.backup.helpers import dts

url, backup = sys.argv[1:]
old = Nights(Redis.from_url(url, decode_responses=True))
old.nightly("pay", params=DAY)
old.nightly("timed", task={"content": './pay "${TASK_SCHEDULED_AT:?}"'})
old.nightly("sync")
old.nightly("constant", params={"api_version": {"default": "2023-10-16"}})
old.put_job({"jobId": "export", "task": {"content": "x"}, "params": {"day": {"type": "date", "optional": True}}})
old.service.put_schedule("exports", Schedule.of(NIGHTLY | {"job": "export", "params": {"day": "today"}}), "ann")
runs = [old.fail(name, MONDAY) for name in ("pay", "timed", "sync", "constant", "exports")]
for name in ("timed", "sync", "exports"):
    old.finish(old.fire(name, TUESDAY))
runs += [old.fail("pay", day) for day in (TUESDAY, "2026-06-03")]
old.finish(old.run("pay", day=TUESDAY))
old.operations.close_work("pay", [old.state(runs[-1])["workId"]], "holiday", "ann")
old.leave_out("pay", "2026-06-04")
old.pauses.resume_jobs(["pay"], "", "ann")

old.nightly("make", task={"content": "x", "returns": "json"})
after = {"job": "make", "params": {"batch": {"task": "make"}}}
old.put_job({"jobId": "load", "task": {"content": "x"}, "params": {"batch": {}}, "after": after})
for day in (MONDAY, TUESDAY):
    old.finish(old.fire("make", day), f"batch of {day}")
    runs.append(old.follow())
    old.finish(runs[-1], ok=day == TUESDAY)
for name in old.store.schedule_ids():
    old.redis.hset(f"schedule:{name}", "next", "2999-01-01T02:00:00Z")
dts("backup", backup, "--redis-url", url)
print(json.dumps({run: old.state(run) for run in runs}))
"""
UNDONE = [
    "constant failed",
    f"export {MONDAY} failed",
    "load superseded",
    f"pay {MONDAY} failed",
    "pay 2026-06-04 paused",
    f"timed {MONDAY} failed",
]


OLD_WORKFLOWS = """
import inspect, json, sys
from redis import Redis
from tests.stage5.automation.open_work.nights import DAY, Nights

url, yesterday, today = sys.argv[1:]
old = Nights(Redis.from_url(url, decode_responses=True))
old.put_job({"jobId": "pay", "task": {"content": "./pay"}, "params": DAY})
runs = {}
for name in ("failed", "older", "mended", "done", "closed"):
    old.nightly(name, workflow={"tasks": {"wages": {"job": "pay"}}})
    runs[name] = old.fire(name, yesterday if name == "older" else today) + ".wages"
    old.finish(runs[name], ok=name == "done")
if "hour" in inspect.signature(old.fire).parameters:
    old.finish(old.fire("failed", today, hour=1) + ".wages", ok=False)
old.finish(old.run("mended") + ".wages")
old.operations.close_work("closed", [old.state(runs["closed"])["workId"]], "holiday", "ann")
print(json.dumps({name: old.state(run) for name, run in runs.items()}))
"""
RELEASES = pytest.mark.parametrize("release", ["6a3e963b", "25768985"])


def run_in(release: str, folder: Path, program: str, *arguments: str) -> Any:
    """Run a program with the code of a release, and return the JSON that it prints."""
    source = unpack(release, folder, leave_out="docs")
    env = os.environ | {"PYTHONPATH": str(source)}
    command = [sys.executable, "-c", program, *arguments]
    return json.loads(subprocess.run(command, cwd=source, env=env, check=True, stdout=subprocess.PIPE).stdout)


@pytest.mark.long
@RELEASES
def test_the_nights_of_a_workflow_with_a_dated_step_keep_their_state(
    own_redis: OwnRedis, tmp_path: Path, release: str
) -> None:
    server = own_redis()
    today = datetime.now(UTC).date()
    before = run_in(release, tmp_path, OLD_WORKFLOWS, server.url, str(today - timedelta(1)), str(today))
    new = Nights(server.client())

    # People look at open work during the hold after a restore.
    new.redis.hset(
        new.keys.restore_hold, mapping={"since": "2026-01-01T00:00:00.000Z", "backupAt": "2026-01-01T00:00:00.000Z"}
    )
    migrate(new.store)
    new.redis.delete(new.keys.restore_hold)

    assert sorted(new.owed()) == [f"failed {today}", f"older {today - timedelta(1)}"]
    for name in ("failed", "older"):
        new.run(name)
        new.finish_all()
    assert [work["jobId"] for work in new.open()] == ["older"]
    # Release 0.21.1 has not recorded the day of a manual run, or of closed work.
    known = ["failed", "older", "done"] if release == "6a3e963b" else before
    table = StoreDays.on(new.service)
    states = {name: [work["state"] for work in table.day_work(name, str(today))] for name in known}
    assert states == {name: ["closed" if name == "closed" else "done"] for name in known}
    assert not [found for found in new.violations() if found.startswith("I52")]


@pytest.mark.long
@RELEASES
def test_work_keeps_its_state(own_redis: OwnRedis, tmp_path: Path, release: str) -> None:
    upgraded, restored = own_redis(), own_redis()
    backup = tmp_path / "old.backup"
    before = run_in(release, tmp_path, OLD_NIGHTS, upgraded.url, str(backup))
    dts("restore", backup, "--redis-url", restored.url)
    dts("server", "resume", "--redis-url", restored.url)

    # The old system may have repaired the days since the backup.
    doubted = [f"{work.rpartition(' ')[0]} unknown" if "2026" in work else work for work in UNDONE]
    for server, undone in ((upgraded, UNDONE), (restored, doubted)):
        new = Nights(server.client())
        migrate(new.store)
        for run, state in before.items():
            kept = {name: state[name] for name in ("open", "doneBy", "closed")}
            assert kept.items() <= new.state(run).items(), run
        assert new.undone() == undone
        rules = OpenWorkStore(new.store).rules(["pay", "timed", "export", "sync", "constant", "load"])
        assert [rule["repair"] for rule in rules] == ["all"] * 3 + ["last"] * 3

        for job_id in ("pay", "export"):
            start = new.run if server is upgraded else new.again
            new.finish(start(job_id, day=MONDAY))
        new.finish(new.run("constant"))
        new.finish(new.run("load", batch=f"batch of {MONDAY}"))
        assert new.undone() == undone[-2:]
