"""Jobs on a real `dts server`, with an agent that joined it."""

from typing import Any

import pytest

from dts_client import Client, Status
from dts_client.errors import NotAllowed
from stage5_ops.hosting.backup.selection import KeySelection
from tests.stage5.agents.joined.servers import Site
from tests.support.web import http_request

pytestmark = pytest.mark.long

TEXTS = [
    'it\'s "quoted" \\',
    "$(touch pwned) `touch pwned`; touch pwned",
    "two\nlines\n",
    "<b>报表</b> *",
    "x" * 30_000,
]
PARAMS = {"text": {"maxLength": 30_000}, "count": {"type": "integer", "default": 2}}


def _put(site: Site, job_id: str, job: dict[str, Any]) -> None:
    answer = site.request("PUT", f"/api/v1/jobs/{job_id}", job)
    assert answer.status == 201, answer.data


def _run(site: Site, client: Client, job_id: str, **params: Any) -> Any:
    task_id = site.request("POST", f"/api/v1/jobs/{job_id}/runs", {"params": params}).json()["taskId"]
    task = client.wait(task_id, timeout=60)
    assert task.status is Status.SUCCESS, task
    return task


def test_a_command_gets_each_value_unchanged_and_runs_none(site: Site) -> None:
    _put(site, "echo", {"params": PARAMS, "task": {"content": 'printf %s "$PARAM_TEXT"; test ! -e pwned'}})
    with site.client() as client:
        for text in TEXTS:
            task = _run(site, client, "echo", text=text)
            assert (task.result.output, task.job.params) == (text, {"text": text, "count": 2})
    shown = site.dts("get", task.task_id).stdout
    assert ["job", "echo"] in [line.split() for line in shown.splitlines()]


def test_a_function_gets_keyword_arguments_of_their_types(site: Site) -> None:
    _put(site, "call", {"params": PARAMS, "task": {"type": "CALL", "content": "builtins:dict"}})
    with site.client() as client:
        assert _run(site, client, "call", text=TEXTS[1]).result.returned == {"text": TEXTS[1], "count": 2}


def test_an_operator_writes_jobs_but_none_with_secrets(site: Site) -> None:
    token = site.request("POST", "/api/v1/tokens", {"name": "ann", "role": "operator"}).json()["token"]
    secret = {"content": "true", "secrets": {"KEY": "db"}}
    with Client(site.url, token) as client:
        assert client.put_job("plain", task={"content": "true"})["updatedBy"].endswith("/ann")
        with pytest.raises(NotAllowed, match="only an admin"):
            client.put_job("plain", task=secret)
        _put(site, "secret", {"task": secret})
        with pytest.raises(NotAllowed, match="only an admin"):
            client.delete_job("secret")


def test_a_workflow_is_awaited_and_doctor_and_backups_know_its_keys(site: Site) -> None:
    _put(site, "flow", {"workflow": {"tasks": {"a": {"content": "true"}, "b": {"content": "true", "needs": ["a"]}}}})
    headers = {"Authorization": f"Bearer {site.server.token}", "Prefer": "wait=60"}
    ended = http_request("POST", f"{site.url}/api/v1/jobs/flow/runs", headers=headers, timeout=90)
    assert (ended.status, ended.json()["status"]) == (201, "SUCCESS")
    with site.store() as store:
        names = store.redis.keys("job*")
        selection = KeySelection(store.keys)
    assert len(names) > 3
    assert all(selection.is_ours(name) and selection.is_data(name) for name in names)
    report = site.dts("doctor", "--redis-url", f"unix://{site.server.data}/store/valkey.sock")
    assert (report.returncode, "job:" in report.stdout) == (0, False), report.stdout
