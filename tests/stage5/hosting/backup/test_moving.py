"""The data of a server on one machine moves to PostgreSQL and S3: with a backup, or at the server's start."""

import shutil
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import psycopg
import pytest

from dts_client import Client, Status
from dts_tools.lab.until import until
from stage5_ops.history.archive.sql.connections import WRITERS_LOCK
from tests.stage5.agents.joined.servers import Site
from tests.support.archives import on_shared_servers
from tests.support.servers import IN_MEMORY, RedisProcess

pytestmark = pytest.mark.long

VALUE = "the key of the shop"
REPORT = """
echo "report with $KEY"; printf %s "$KEY" | wc -c
head -c 60000 /dev/urandom | base64
head -c 700000 /dev/urandom >"$TASK_ARTIFACTS/report.bin"
"""


def answers(site: Site, task_ids: list[str]) -> dict[str, Any]:
    parts = ("", "/history", "/log", "/artifacts")
    paths = [f"tasks/{task_id}{part}" for task_id in task_ids for part in parts]
    paths += [f"tasks/{task_ids[0]}/artifacts/report.bin", "workflows/flow", "tasks?status=FAILED"]
    paths += ["jobs/report/revisions", "jobs/report/runs", "audit?verb=job"]
    found = {path: site.request("GET", f"/api/v1/{path}") for path in paths}
    assert {path: one.status for path, one in found.items() if one.status != 200} == {}
    with site.client() as client:
        return {"grep": len(list(client.grep("report with")))} | {path: one.data for path, one in found.items()}


def fill(site: Site, client: Client) -> list[str]:
    site.server.succeeds("secret", "set", "shop", "--job", "report", given=VALUE)
    runs = []
    for comment in ("# first", "# second"):
        client.put_job("report", task={"content": REPORT + comment, "secrets": {"KEY": "shop"}})
        runs.append(client.wait_for_run(client.run_job("report"), 60).run_id)
    steps = {"a": {"content": "echo a"}, "b": {"content": "exit 3", "needs": ["a"]}}
    assert site.request("POST", "/api/v1/workflows", {"workflowId": "flow", "tasks": steps}).status == 201
    task_ids = [*runs, "flow.a", "flow.b"]
    until(lambda: all(map(site.server.is_stub, task_ids)), within=90)
    return task_ids


def test_history_files_jobs_secrets_and_agents_move_with_a_backup_under_load(
    tmp_path: Path, file: Path, target: RedisProcess, server_address: Callable[[str], str]
) -> None:
    short, stop, confirmed = {"DTS_RETENTION": "1"}, threading.Event(), list[str]()
    with Site(tmp_path / "old", short) as old, on_shared_servers(server_address) as archive:
        old.start()
        agent = old.join("db1")
        with old.client() as client, ThreadPoolExecutor(1) as pool:
            task_ids = fill(old, client)
            before = answers(old, task_ids)

            def load() -> None:
                while not stop.is_set():
                    confirmed.append(client.run(f"echo {len(confirmed)}").task_id)

            loading = pool.submit(load)
            try:
                until(lambda: confirmed and old.server.is_stub(confirmed[0]), within=60)
                earlier = list(confirmed)
                old.server.succeeds("backup", file, "--data", old.server.data)
            finally:
                stop.set()
            loading.result()
        agent.stop()
        old.server.kill()
        with Site(tmp_path / "new", {**short, **archive, **IN_MEMORY, "DTS_REDIS_URL": target.url}) as new:
            new.server.succeeds("restore", file)
            keys = old.dts("server", "keys", "export", "--data", old.server.data).stdout
            new.server.succeeds("server", "keys", "import", "--data", new.server.data, given=keys)
            new.start("--listen", old.url.removeprefix("http://"))
            assert answers(new, task_ids) == before
            assert before["grep"] == 2
            new.server.succeeds("server", "resume")
            new.wait_for(agent.run())
            with new.client() as client:
                assert [client.log(task_id) for task_id in earlier] == [f"{at}\n" for at in range(len(earlier))]
                listed = [task.task_id for task in client.tasks()]
                assert len(listed) == len(set(listed)) > len(earlier)
                task = client.task(client.wait_for_run(client.run_job("report"), 60).run_id)
                assert (task.status, task.agent) == (Status.SUCCESS, "db1")
                assert client.log(task.task_id).splitlines()[1] == str(len(VALUE))
            assert "archive id" in new.server.succeeds("doctor", "--data", new.server.data)


def test_a_server_moves_its_own_archive_and_can_be_stopped_or_killed_meanwhile(
    tmp_path: Path, server_address: Callable[[str], str]
) -> None:
    with Site(tmp_path, {"DTS_RETENTION": "1"}) as site, on_shared_servers(server_address) as archive:
        site.start()
        site.join("db1")
        server, plain, listen = site.server, site.server.env, ("--listen", site.url.removeprefix("http://"))
        (tmp_path / "script.sh").write_text("echo from the bundle")
        (tmp_path / "job.yaml").write_text("jobId: script\nfiles: [script.sh]\ntask: {content: sh script.sh}\n")
        with site.client() as client:
            task_ids = fill(site, client)
        assert site.dts("apply", tmp_path / "job.yaml").returncode == 0
        before = answers(site, task_ids)
        server.stop()
        server.env = plain | archive
        with psycopg.connect(archive["DTS_ARCHIVE_URL"], autocommit=True) as other_writer:
            other_writer.execute("SELECT pg_advisory_lock(%s)", [WRITERS_LOCK])
            for end in (server.stop, server.kill):
                server.launch(*listen)
                until(lambda: "moving the archive to postgresql://" in server.log, within=60)
                end()
                assert "ready" not in server.log
        site.start(*listen)
        assert "moved the archive" in server.log
        shutil.rmtree(server.data / "archive")
        assert answers(site, task_ids) == before
        with site.client() as client:
            run = client.wait_for_run(client.run_job("script"), 60).run_id
            until(lambda: server.is_stub(run), within=60)
            assert client.log(run) == "from the bundle\n"
        server.succeeds("doctor", "--history", "--data", server.data)
        server.stop()
        server.env = plain
        assert "Set them again" in server.refused()
