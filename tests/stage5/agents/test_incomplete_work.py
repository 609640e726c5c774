"""What dts knows to be incomplete is not a success. Real commands append to a ledger what they have worked with."""

import json
from collections.abc import Iterator
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread
from typing import Any

import pytest

from dts_tools.lab.until import until
from tests.stage5.agents.joined.servers import Site

pytestmark = pytest.mark.long

Steps = dict[str, dict[str, Any]]
COUNT = 'lines=$(wc -l < "$TASK_NEEDS/source/output"); echo "$TASK_NAME $lines" >> "$LEDGER"'
IN_PYTHON = "import os; print(len(open(os.environ['TASK_NEEDS'] + '/source/output').readlines()))"


class Runs:
    """Runs workflows whose commands have the path of the ledger in $LEDGER."""

    def __init__(self, site: Site, folder: Path) -> None:
        self.site, self._ledger = site, folder / "ledger"
        self._ledger.touch()

    def run(self, steps: Steps) -> dict[str, Any]:
        """Return the errors of the steps that have failed, each in its first attempt."""
        env = {"LEDGER": str(self._ledger)}
        with self.site.client() as client:
            self.last = client.submit_workflow({name: step | {"env": env} for name, step in steps.items()})
            run = client.wait_for_workflow(self.last, 120)
        self.status = run["status"]
        failed = [task for task in run["tasks"] if task["status"] == "FAILED"]
        assert all(task["attempt"] == 1 for task in failed), [(task["attempt"], task["error"]) for task in failed]
        return {task["name"]: task["error"] for task in failed}

    def ledger(self) -> list[str]:
        return sorted(self._ledger.read_text().splitlines())


@pytest.fixture
def runs(site: Site, tmp_path: Path) -> Runs:
    return Runs(site, tmp_path)


@pytest.fixture
def export_url(tmp_path: Path) -> Iterator[str]:
    (tmp_path / "export.txt").write_text("row\n" * 50_000)
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=tmp_path)) as server:
        Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}/export.txt"
        server.shutdown()


def test_each_reader_of_a_cut_output_fails_and_a_step_that_only_waits_succeeds(runs: Runs) -> None:
    after = {"needs": "source", "retries": 2}
    call = {"type": "CALL", "content": "builtins:exec", "args": [IN_PYTHON], **after}
    errors = runs.run(
        {
            "source": {"content": "seq 2000000"},
            "shell": {"content": COUNT, **after},
            "script": {"type": "PYTHON", "content": IN_PYTHON, **after},
            "function": call,
            "worker": call | {"reuse": True},
            "careless": call | {"content": "os:system", "args": ["cat $TASK_NEEDS/source/output"]},
            "waits": {"content": 'echo "waits $(tail -1 "$TASK_NEEDS/source/log")" >> "$LEDGER"', **after},
        }
    )
    assert errors.keys() == {"shell", "script", "function", "worker", "careless"}
    assert all("`outputLimit: 15MiB`" in error and "atexit" not in error for error in errors.values()), errors
    assert runs.ledger() == ["waits 2000000"]


def test_a_step_that_walks_past_a_cut_output_fails_and_log_is_always_there(runs: Runs) -> None:
    walk = "find $TASK_NEEDS -type f -name output | xargs cat | wc -l"
    status = 'echo "$TASK_NAME $(cat $TASK_NEEDS/*/status)" >> "$LEDGER"'
    alarm = 'echo "$TASK_NAME $(tail -1 $TASK_NEEDS/*/log)" >> "$LEDGER"'
    worker = {"type": "CALL", "content": "os:system", "reuse": True, "needs": "cut"}
    errors = runs.run(
        {
            "cut": {"content": "seq 50000", "outputLimit": "64KiB"},
            "whole": {"content": "seq 5"},
            "find": {"content": walk, "needs": "cut", "retries": 2},
            "worker-find": worker | {"args": [walk]},
            "status": {"content": status, "needs": "cut"},
            "worker-status": worker | {"args": [status]},
            "alarm-cut": {"content": alarm, "needs": "cut"},
            "alarm-whole": {"content": alarm, "needs": "whole"},
            "grep": {"content": 'echo "grep $(grep -rhx 5 $TASK_NEEDS)" >> "$LEDGER"', "needs": "whole"},
        }
    )
    assert errors.keys() == {"find", "worker-find"}
    assert all("has listed that folder" in error and "read `log`" in error for error in errors.values())
    assert runs.ledger() == ["alarm-cut 50000", "alarm-whole 5", "grep 5", "status SUCCESS", "worker-status SUCCESS"]


def test_a_cut_download_fails_its_reader_and_the_named_limit_keeps_it_whole(runs: Runs, export_url: str) -> None:
    source = {"http": {"url": export_url}, "outputLimit": "64KiB"}
    count = {"content": COUNT, "needs": "source"}
    assert "`outputLimit: 1MiB`" in runs.run({"source": source, "count": count})["count"]
    assert not runs.run({"source": source | {"outputLimit": "1MiB"}, "count": count})
    assert runs.ledger() == ["count 50000"]


@pytest.mark.parametrize(
    ("leave", "why"),
    [("touch $(seq 1200)", "DTS_ARTIFACTS_FILES"), ("touch 1; ln -s 1 latest", "latest was not kept")],
)
def test_a_step_whose_artifacts_are_not_all_kept_fails_without_a_retry(runs: Runs, leave: str, why: str) -> None:
    count = 'files=$(ls "$TASK_NEEDS/source/{}"); echo "$TASK_NAME" >> "$LEDGER"'
    errors = runs.run(
        {
            "source": {"content": f'cd "$TASK_ARTIFACTS"; {leave}; echo source >> "$LEDGER"', "retries": 2},
            "next": {"content": count.format("artifacts/"), "needs": "source"},
            "always": {"content": count.format("artifacts/"), "needs": "source", "when": "always"},
            "find": {"content": 'find "$TASK_NEEDS"/source/artifacts -type f', "needs": "source", "when": "always"},
            "rescue": {"content": count.format("artifactsKept"), "needs": "source", "when": "always"},
        }
    )
    assert errors.keys() == {"source", "always", "find"}
    assert all(why in error for error in errors.values())
    assert runs.ledger() == ["rescue", "source"]


def test_a_large_value_reaches_a_command_whole_or_fails_it(runs: Runs, tmp_path: Path) -> None:
    (tmp_path / "count.sh").write_text('printf %s "$PARAM_IDS" | wc -l')
    takes = {"params": {"ids": {"task": "source"}}, "retries": 2}
    errors = runs.run(
        {
            "source": {"content": 'seq 20000 > "$TASK_RETURN"', "returns": "text"},
            "variable": {"content": 'for id in $PARAM_IDS; do echo "$id" >> "$LEDGER"; done', **takes},
            "script": {"content": f"sh {tmp_path}/count.sh", **takes},
            "returned": {"content": 'cat "$TASK_NEEDS/source/returned" || true', "needs": "source"},
            "file": {"content": 'wc -w < "$TASK_PARAMS/ids" >> "$LEDGER"', **takes},
        }
    )
    assert errors.keys() == {"variable", "script", "returned"}
    assert all('"$TASK_PARAMS/ids"' in errors[name] for name in ("variable", "script"))
    assert runs.ledger() == ["20000"]


def test_a_killed_background_program_fails_its_task_but_a_helper_does_not(runs: Runs) -> None:
    export = '(sleep {}; echo "$TASK_NAME" >> "$LEDGER") &'
    errors = runs.run(
        {
            "killed": {"content": f"{export.format(600)}\necho started", "retries": 2},
            "function": {"type": "CALL", "content": "os:system", "args": [export.format(600)], "retries": 2},
            "awaited": {"content": f"{export.format(0.1)}\nwait $!"},
            "helper": {"content": "ln -s /bin/sh ssh-agent; sh -c \"./ssh-agent -c 'sleep 600; :' >/dev/null 2>&1 &\""},
        }
    )
    assert errors.keys() == {"killed", "function"}
    assert all("were killed" in error for error in errors.values())
    assert runs.ledger() == ["awaited"]


def test_a_run_fails_after_the_other_machines_and_succeeds_with_the_missing_one(own_site: Site, tmp_path: Path) -> None:
    site, runs = own_site, Runs(own_site, tmp_path)
    site.join("web1", "role=web")
    off = site.join("web2", "role=web")
    off.stop()
    on_each = {"content": 'echo "$TASK_NAME $DTS_AGENT" >> "$LEDGER"', "onEach": True, "labels": {"role": "web"}}
    release = {
        "install": on_each,
        "restart": on_each | {"needs": "install"},
        "undo": on_each | {"when": "failure", "undoes": ["install", "restart"]},
    }
    assert (runs.run(release), runs.status) == ({}, "FAILED")
    assert runs.ledger() == ["install web1", "restart web1"]
    refused = site.dts("retry", runs.last)
    assert (refused.returncode != 0, f"`dts retry {runs.last} --machine web2`" in refused.stderr) == (True, True)

    off.run()
    until(lambda: site.dts("retry", runs.last, "--machine", "web2", "--wait").returncode == 0, within=60)
    run = json.loads(site.dts("get", runs.last, "--json").stdout)
    assert (run["status"], run["warnings"]) == ("SUCCESS", [])
    assert runs.ledger() == ["install web1", "install web2", "restart web1", "restart web2"]
