"""A run with items, child runs and a follower is backed up in its middle, and ends on another server."""

from pathlib import Path

import pytest

from dts_client import Client
from dts_tools.lab.until import until
from tests.stage5.hosting.server.running import ServerProcess

pytestmark = pytest.mark.long

JOBS = """
jobId: part
params: {item: {}}
workflow:
  tasks:
    read: {content: 'echo read $PARAM_ITEM >> LOG; echo $PARAM_ITEM ${#KEY} > $TASK_RETURN',
           returns: text, secrets: {KEY: key}}
    write: {content: 'echo write "$PARAM_TEXT" >> LOG', params: {text: {task: read}}, approval: {}}
---
jobId: load
workflow:
  tasks:
    list: {content: 'seq 2 > $TASK_RETURN', returns: lines}
    each: {job: part, forEach: {task: list}, atOnce: 1}
---
jobId: report
params: {text: {}}
after: {job: load, params: {text: {task: each, at: /1/read}}}
task: {content: 'echo report "$PARAM_TEXT" >> LOG'}
"""


def test_a_restored_run_goes_on_and_repeats_nothing(file: Path, tmp_path: Path) -> None:
    log, jobs = tmp_path / "done", tmp_path / "jobs.yaml"
    jobs.write_text(JOBS.replace("LOG", str(log)))
    with ServerProcess(tmp_path / "old") as old, ServerProcess(tmp_path / "new") as new:
        old.start()
        old.succeeds("login", old.url, "--token-file", old.data / "admin-token")
        old.succeeds("secret", "set", "key", "--job", "part", given="the-value-of-the-key")
        old.succeeds("apply", jobs)
        token = old.run("token", "new", "bob", "--role", "operator").stdout.strip()
        old.succeeds("run", "load")
        with old.client() as client:
            until(lambda: list(client.approvals()), within=60)
        old.succeeds("backup", file, "--data", old.data)
        old.kill()

        new.succeeds("restore", file, "--data", new.data)
        new.start()
        new.succeeds("server", "resume", "--data", new.data)
        with Client(new.url, token) as bob:
            for _ in range(2):
                (request,) = until(lambda: list(bob.approvals()), within=60)
                bob.approve(request["taskId"])
        until(lambda: "report" in log.read_text(), within=60)

    assert log.read_text().splitlines() == ["read 1", "write 1 20", "read 2", "write 2 20", "report 2 20"]
