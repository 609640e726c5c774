"""The example and the commands of the manual with a real server; approvals in the archive and in backups."""

import json
import re
import shlex
import subprocess
from pathlib import Path

import pytest
from redis import Redis

from common.domain.status import Answer
from common.redis_client.connect import connect
from common.store.keys import Keys
from dts_client import Client
from dts_tools.lab.until import until
from stage5_ops.automation.approvals.operations import StoreApprovals
from stage5_ops.history.archive.opening import Archive
from tests.conftest import OwnRedis
from tests.stage5.agents.joined.servers import Site
from tests.stage5.automation.approvals.conftest import ANN, BOB, CAT, Store, steps
from tests.stage5.automation.notifications.receiver import receiving
from tests.stage5.history.archive.moving.world import STUB_LEAVES, World
from tests.stage5.hosting.backup.helpers import dts
from tests.stage5.processes import PROGRAM, start
from tests.support.doc_pages import ROOT


def test_an_archived_run_shows_its_approval_and_needs_a_new_one(redis: Redis, local_archive: Archive) -> None:
    world = World(redis, Keys(), local_archive)
    world.settle()
    redis.delete(Keys().agent("agent-1"))
    store = Store(redis)
    run = store.start(store.put("whole", workflow=steps(a={}, b={"needs": ["a"]}), approval={}))
    store.approve(run, comment="go")
    store.finish(f"{run}.a", fails=True)
    store.ready()
    world.settle(STUB_LEAVES)
    archived = StoreApprovals(world.store)
    assert (world.hash(f"{run}.a"), archived.approval(run)["request"]["comment"]) == ({}, "go")
    assert archived.approve_task(f"{run}.a", CAT)["refusal"]["code"] == "NOT_WAITING"
    assert world.store.retry([f"{run}.a"], BOB) == [Answer.OK]
    assert [store.ready(), store.approve(run), store.approve(run, CAT)] == [[], "OWN_APPROVAL", "OK"]


@pytest.mark.long
def test_a_restored_run_still_waits(own_redis: OwnRedis, tmp_path: Path) -> None:
    source, target = (own_redis("--repl-diskless-sync-delay", "0") for _ in range(2))
    with connect(source.url) as old, connect(target.url) as new:
        run = Store(old).start()
        dts("backup", tmp_path / "dts.backup", "--redis-url", source.url)
        dts("restore", tmp_path / "dts.backup", "--redis-url", target.url)
        dts("resume", "--redis-url", target.url)
        store = Store(new)
        assert (store.ready(), store.waiting(), store.approve(run, ANN)) == ([], [run], "OWN_APPROVAL")
        assert (store.approve(run), store.ready()) == ("OK", [run])


@pytest.mark.long
def test_the_example_waits_through_a_restart_until_a_colleague_approves(tmp_path: Path) -> None:
    (block,) = re.findall(r"^```sh\n(.*?)^```", (ROOT / "docs/approvals.md").read_text(), re.MULTILINE | re.DOTALL)
    apply, token, run = (
        shlex.split(line)[1:] for line in block.replace("examples/", f"'{ROOT}'/examples/").splitlines()
    )
    with (
        receiving() as receiver,
        Site(tmp_path, {"DTS_NOTIFY_URL": receiver.url, "DTS_NOTIFY_NETWORKS": "127.0.0.1"}) as site,
    ):
        site.start().join("web1")
        assert site.dts(*apply).returncode == 0
        secret = site.dts(*token).stdout.strip()
        with subprocess.Popen(
            [PROGRAM, *run], env=site.server.env, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True
        ) as waits:
            try:
                assert waits.stderr
                approve = next(line for line in waits.stderr if "dts approve" in line).split()[1:]
                until(lambda: receiver.said, within=60, what="the notification")
                site.restart(kill=True)
                assert site.dts(*approve, "--yes").returncode == 4
                with Client(site.url, secret, ca=site.ca or "") as bob:
                    assert bob.approve(approve[1])["state"] == "approved"
                assert (waits.communicate(timeout=120)[0].splitlines()[-1], waits.returncode) == (
                    *("production\tdeployed 1.4.2", 0),
                )
            finally:
                waits.kill()
        told = receiver.said[0]
        assert (told["type"], told["data"]["taskId"], told["data"]["params"]) == (
            *("task.approval", approve[1], {"version": "1.4.2"}),
        )
        audited = json.loads(site.dts("audit", "--id", approve[1], "--json").stdout)["entries"]
        assert [(one["verb"], one["user"]) for one in audited] == [("task.approve", "bob"), ("refused", "admin")]


@pytest.mark.long
def test_whoever_waits_for_an_outer_run_learns_of_the_request_of_its_child(site: Site, tmp_path: Path) -> None:
    with site.client() as client:
        client.put_job("inner", workflow={"tasks": {"put": {"content": "true"}}}, approval=True)
        client.put_job("outer", workflow={"tasks": {"go": {"job": "inner"}}})
    waits = start(["dts", "run", "outer", "--wait"], site.server.env, tmp_path, log := tmp_path / "waits")
    try:
        until(lambda: "dts approve inner-" in log.read_text(), within=60)
    finally:
        waits.kill()
        waits.wait()
        with site.client() as client:
            for run in client.job_runs("outer"):
                client.cancel_workflow(run.run_id)
                client.wait_for_workflow(run.run_id, 60)
