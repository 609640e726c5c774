"""A call gets each parameter with its type, wherever the value comes from."""

import json
import lzma
from base64 import b64decode
from pathlib import Path

import pytest

from dts_tools.lab.until import until
from tests.stage5.agents.http.application import serving, whole
from tests.stage5.agents.joined.servers import Site

pytestmark = pytest.mark.long

JOBS = """
jobs:
  http-inner:
    params: {count: {type: integer}}
    task: {http: {url: URL/inner, json: {from: count}}}
  http-outer:
    params:
      shops: {type: list, default: ['7', $TASK_ID]}
      note: {type: text, optional: true}
    workflow:
      tasks:
        first:
          params: {dry: true}
          http: {url: URL/first, json: {shops: {from: shops}, note: {from: note}, dry: {from: dry}, count: 3}}
          returns: json
        large: {content: 'printf %0600000d 0 > "$TASK_RETURN"', returns: text}
        each:
          forEach: {task: first, at: /shops}
          params: {count: {task: first, at: /count}, large: {task: large}}
          http: {url: URL/each, json: [{from: item}, {from: count}, {from: note}, {from: large}]}
        shards:
          shards: 2
          params: {count: {task: first, at: /count}, large: {task: large}}
          http: {url: URL/shards, json: [$TASK_SHARD, {from: count}, {from: note}, {from: large}]}
        constant: {job: http-inner, params: {count: 1}}
        late: {job: http-inner, params: {count: {task: first, at: /count}}}
"""


def test_values_of_jobs_steps_and_items_keep_their_types(site: Site, tmp_path: Path) -> None:
    with serving() as app, site.client() as client:
        app.respond = lambda request: [whole(request.body[:200])]
        file = tmp_path / "calls.yaml"
        file.write_text(JOBS.replace("URL", app.url))
        assert "warning" not in site.server.succeeds("apply", file)
        run = client.wait_for_run(client.run_job("http-outer"), 120)
        assert run.status == "SUCCESS", site.dts("get", run.run_id).stdout

    bodies = sorted((request.line, request.body.replace(b"0" * 600_000, b"large")) for request in app.received)
    assert [json.loads(body) for _, body in bodies] == [
        ["$TASK_ID", 3, None, "large"],
        ["7", 3, None, "large"],
        {"shops": ["7", "$TASK_ID"], "note": None, "dry": True, "count": 3},
        1,
        3,
        ["0", 3, None, "large"],
        ["1", 3, None, "large"],
    ]


DOWNLOADS = """
workflowId: http-download
tasks:
  xz: {http: {url: URL/xz}}
  csv: {http: {url: URL/csv}, returns: text}
  wide: {http: {url: URL/wide}}
  load:
    needs: [xz, csv, wide]
    params: {text: {task: csv}}
    content: cat $TASK_NEEDS/xz/output $TASK_NEEDS/csv/output; printf %s "$PARAM_TEXT"
"""


def test_the_next_step_gets_the_bytes_of_a_download_and_its_text(site: Site, tmp_path: Path) -> None:
    csv = "Müller;5 €"
    wide = "行 1\n" * 3000
    answers = {
        "GET /xz": whole(lzma.compress(b"data"), "Content-Type: text/plain;charset=ISO-8859-1"),
        "GET /csv": whole(csv.encode("cp1252"), "Content-Type: text/csv; charset=windows-1252"),
        "GET /wide": whole(f"\ufeff{wide}".encode("utf-16-be"), "Content-Type: text/csv; charset=utf-16"),
    }
    with serving() as app, site.client() as client:
        app.respond = lambda request: [answers[request.line]]
        file = tmp_path / "download.yaml"
        file.write_text(DOWNLOADS.replace("URL", app.url))
        site.server.succeeds("workflow", "submit", file)
        assert client.wait("http-download.load", 120).status == "SUCCESS"
    loaded = site.request("GET", "/api/v1/tasks/http-download.load/log").json()
    assert b64decode(loaded["base64"]) == lzma.compress(b"data") + csv.encode("cp1252") + csv.encode()
    task = "/api/v1/tasks/http-download.wide"
    first = site.request("GET", f"{task}/log?limit=11").json()
    rest = site.request("GET", f"{task}/log?offset={first['nextOffset']}").json()
    assert first["text"] + rest["text"] == wide
    excerpt = site.request("GET", task).json()["result"]
    assert excerpt.startswith("行 1\n")
    assert excerpt.endswith("行 1\n" * 300)


SETTLE = """
workflowId: http-settle
tasks:
  settle: {http: {url: URL/settle}, retries: 2, retryDelay: 0}
  announce: {http: {url: URL/announce}, needs: settle}
"""


def test_a_call_that_says_failed_is_sent_once_and_stops_its_run(site: Site, tmp_path: Path) -> None:
    with serving() as app, site.client() as client:
        app.answers(whole(b'{"success": false}'))
        file = tmp_path / "settle.yaml"
        file.write_text(SETTLE.replace("URL", app.url))
        site.server.succeeds("workflow", "submit", file)
        client.wait("http-settle.announce", 120)
    assert site.request("GET", "/api/v1/tasks/http-settle.settle").json()["status"] == "FAILED"
    assert [request.line for request in app.received] == ["GET /settle"]


@pytest.mark.parametrize("command", [["apply"], ["schedule", "apply"]])
def test_applying_a_file_refuses_a_changed_number(command: list[str], site: Site, tmp_path: Path) -> None:
    file = tmp_path / "version.yaml"
    file.write_text("scheduleId: http-version\nevery: 1h\ntask: {http: {url: 'http://a.invalid', json: [1.10]}}")
    done = site.dts(*command, file, "--dry-run")
    assert "task.http.json.0: YAML reads 1.10 as the number 1.1" in done.stdout + done.stderr
    assert done.returncode != 0


def test_a_call_does_not_get_around_a_custom_executor_for_commands(own_site: Site, tmp_path: Path) -> None:
    (tmp_path / "strict.py").write_text("class Strict:\n    def run(self, *_):\n        raise PermissionError")
    env = {"PYTHONPATH": str(tmp_path), "DTS_EXECUTORS": '{"SHELL": "strict:Strict"}'}
    own_site.join("strict", "role=strict", env=env)
    with serving() as app, own_site.client() as client:
        task_id = client.submit(http={"url": app.url}, labels={"role": "strict"}).task_id
        until(lambda: "custom executor for SHELL" in own_site.dts("get", task_id, "--explain").stdout, within=60)
        assert app.received == []
