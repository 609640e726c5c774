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
        self.site, self.ledger_file = site, folder / "ledger"
        self.ledger_file.touch()

    def run(self, steps: Steps) -> dict[str, Any]:
        """Return the errors of the steps that have failed, each in its first attempt."""
        env = {"LEDGER": str(self.ledger_file)}
        with self.site.client() as client:
            self.last = client.submit_workflow({name: step | {"env": env} for name, step in steps.items()})
            run = client.wait_for_workflow(self.last, 120)
        self.status = run["status"]
        failed = [task for task in run["tasks"] if task["status"] == "FAILED"]
        assert all(task["attempt"] == 1 for task in failed), [(task["attempt"], task["error"]) for task in failed]
        return {task["name"]: task["error"] for task in failed}

    def ledger(self) -> list[str]:
        return sorted(self.ledger_file.read_text().splitlines())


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


@pytest.mark.needs("root", "bwrap", "user namespaces")
def test_only_the_commands_own_walk_counts_with_a_user_and_in_a_sandbox(own_site: Site, tmp_path: Path) -> None:
    runs = Runs(own_site, tmp_path)
    env = {"DTS_USERS": "", "DTS_TASK_USER": "nobody", "DTS_PYTHON": "/usr/bin/python3"}
    agent = own_site.join("box", env=env)
    steps: Steps = {"cut": {"content": "seq 50000", "outputLimit": "64KiB"}}
    for name, command in {"walk": "find $TASK_NEEDS -type f", "status": "cat $TASK_NEEDS/*/status"}.items():
        steps[f"{name}-user"] = {"content": command, "needs": "cut"}
        steps[f"{name}-sandbox"] = {"content": command, "needs": "cut", "sandbox": True}
        worker = {"type": "CALL", "content": "os:system", "args": [command], "reuse": True}
        steps[f"{name}-worker"] = {**worker, "needs": "cut"}
    assert runs.run(steps).keys() == {"walk-user", "walk-sandbox", "walk-worker"}
    agent.stop()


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


def test_the_file_of_a_parameter_has_a_value_of_any_size(runs: Runs) -> None:
    count = 'echo "$TASK_NAME $(wc -w < "$TASK_PARAMS/{}")" >> "$LEDGER"'
    assert not runs.run(
        {
            "few": {"content": 'seq 5 > "$TASK_RETURN"', "returns": "text"},
            "many": {"content": 'seq 20000 > "$TASK_RETURN"', "returns": "text"},
            "small": {"content": count.format("userids"), "params": {"userIds": {"task": "few"}}},
            "large": {"content": count.format("userids"), "params": {"userIds": {"task": "many"}}},
            "list": {"content": '(seq -s " " 20000; echo 1 2) > "$TASK_RETURN"', "returns": "lines"},
            "each": {"content": 'wc -w < "$TASK_PARAMS/item" >> "$LEDGER"', "forEach": {"task": "list"}},
        }
    )
    assert runs.ledger() == ["2", "20000", "large 20000", "small 5"]


def test_a_download_that_masking_has_changed_fails_its_reader(runs: Runs, export_url: str, tmp_path: Path) -> None:
    (tmp_path / "sums.txt").write_text("dept;sum\nreporting;5\n")
    with runs.site.client() as client:
        client.put_secret("login", "reporting", any_task=True)
    source: dict[str, Any] = {"http": {"url": export_url.replace("export", "sums"), "headers": {"User": "$USER_NAME"}}}
    source |= {"secrets": {"USER_NAME": "login"}}
    readers = {"count": {"content": COUNT, "needs": "source"}}
    errors = runs.run({"source": source, **readers})
    assert errors.keys() == {"count"}
    assert "replaced a secret in that answer" in errors["count"]
    assert not runs.run({"source": source | {"http": source["http"] | {"url": export_url}}, **readers})
    assert runs.ledger() == ["count 50000"]


def test_a_resumed_step_does_not_pass_on_its_own_half(runs: Runs) -> None:
    resume = 'last=$(cut -d/ -f1 "$TASK_PROGRESS" || true); '
    report = 'echo "$((last + 1))/2" > "$TASK_PROGRESS"; test $TASK_ATTEMPT = 2'
    retried = {"retries": 3, "retryDelay": 0}
    ledger = {"env": {"LEDGER": str(runs.ledger_file)}}
    value = {"content": 'echo "$TASK_NAME $PARAM_V" >> "$LEDGER"', **ledger}
    steps: Steps = {
        "half": {"content": f'{resume}echo row >> "$TASK_RETURN"; {report}', "returns": "text", **retried},
        "after-half": value | {"params": {"v": {"task": "half"}}},
        "whole": {"content": f'{resume}{report}; echo all > "$TASK_RETURN"', "returns": "text", **retried},
        "after-whole": value | {"params": {"v": {"task": "whole"}}},
        "source": {"content": f"{resume}echo row; {report}", **retried},
        "count": {"content": COUNT, "needs": "source", **ledger},
        "bar": {"content": f"echo row; {report}", **retried},
        "after-bar": {"content": COUNT.replace("source", "bar"), "needs": "bar", **ledger},
    }
    with runs.site.client() as client:
        run = client.wait_for_workflow(client.submit_workflow(steps), 120)
    errors = {task["name"]: task["error"] for task in run["tasks"] if task["status"] == "FAILED"}
    assert errors.keys() == {"half", "count"}
    assert all("continued from the progress" in error for error in errors.values())
    assert runs.ledger() == ["after-bar 1", "after-whole all"]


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
