"""`dts apply` and POST /api/v1/apply with a real server."""

import json
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
import urllib3

from dts_client import Client
from dts_client.http import Refused
from dts_tools.lab.until import until
from stage5_ops.automation.apply.keys import lock_key
from tests.stage5.agents.joined.servers import Site

pytestmark = pytest.mark.long


@pytest.fixture
def client(site: Site) -> Iterator[Client]:
    with site.client() as opened:
        yield opened


def job(name: str, command: str = "true", more: str = "") -> str:
    return f"---\njobId: {name}\ntask:\n  content: '{command}'\n{more}"


def done(result: dict[str, Any]) -> list[str]:
    return [f"{one['action']} {one['kind']} {one['id']}" for one in result["changes"]]


def errors(client: Client, path: Path, **options: Any) -> list[str]:
    with pytest.raises(Refused) as refused:
        client.apply(path, **options)
    return [
        f"{Path(one['file'] or '').name}:{one['line']}: {one['message']}" for one in refused.value.problem["errors"]
    ]


def post(site: Site, source: str, text: str, **options: Any) -> urllib3.BaseHTTPResponse:
    return site.request("POST", "/api/v1/apply", {"source": source, "files": [{"name": "a", "text": text}], **options})


def commands(client: Client, prefix: str) -> dict[str, str]:
    # The search also finds the middle of ids, and other tests keep their jobs on the same server.
    found = (client.job(one["jobId"]) for one in client.jobs(prefix) if one["jobId"].startswith(prefix))
    return {one["jobId"]: one["task"]["content"] for one in found if one and one.get("task")}


def test_changes_keep_references_and_a_pause_and_are_made_once(client: Client, tmp_path: Path) -> None:
    (tmp_path / "a.yaml").write_text("scheduleId: a-nightly\nevery: 1d\nfrom: 2150-01-01T00:00Z\njob: a-flow\n")
    (tmp_path / "b.yaml").write_text("jobId: a-flow\nworkflow: {tasks: {one: {job: a-step}}}\n" + job("a-step"))
    (tmp_path / "c.yaml").write_text(job("a-own", more="schedule: {every: 1d, from: '2150-01-01T00:00Z'}\n"))
    created = ["create job a-own", "create job a-step", "create job a-flow", "create schedule a-nightly"]

    assert done(client.apply(tmp_path, dry_run=True)) == done(client.apply(tmp_path)) == created
    for name in ("a-nightly", "a-own"):
        client.pause_schedule(name)
    assert done(client.apply(tmp_path, prune=True)) == []

    for file in (tmp_path / "a.yaml", tmp_path / "c.yaml"):
        file.write_text(file.read_text().replace("1d", "2d"))
    assert done(client.apply(tmp_path)) == ["change job a-own", "change schedule a-nightly"]
    found = [client.schedule(name) or {} for name in ("a-nightly", "a-own")]
    assert [(one["every"], one["paused"]) for one in found] == [("2d", True)] * 2

    (tmp_path / "b.yaml").unlink()
    assert "a-nightly" in "".join(errors(client, tmp_path, prune=True))
    (tmp_path / "a.yaml").unlink()
    assert len(client.apply(tmp_path)["leftovers"]) == 3
    deleted = ["delete schedule a-nightly", "delete job a-flow", "delete job a-step"]
    assert done(client.apply(tmp_path, prune=True)) == deleted
    assert {"apply", "job.put", "job.delete", "schedule.put", "schedule.delete"} <= {
        one["verb"] for one in client.audit()
    }


def test_a_job_and_its_schedule_change_their_parameters_together(site: Site) -> None:
    for name in ("old", "new"):
        text = job("p", more=f"params: {{{name}: {{type: integer}}}}\n")
        answer = post(site, "p", f"{text}---\nscheduleId: p-daily\nevery: 1d\njob: p\nparams: {{{name}: 1}}")
        assert done(answer.json())[1].endswith("schedule p-daily")


def test_a_schedule_becomes_the_schedule_of_a_job_with_its_name(site: Site) -> None:
    post(site, "q", "scheduleId: q\nevery: 1d\ntask: {content: a}")
    text = job("q", more="schedule: {every: 1d}\n")
    assert post(site, "q", text).status == 422
    assert done(post(site, "q", text, prune=True).json()) == ["delete schedule q", "create job q"]
    assert post(site, "q", f"{text}---\nscheduleId: q\nevery: 1d\njob: q", dryRun=True).status == 422


def test_all_checks_of_the_server_come_before_the_first_change(site: Site, client: Client, tmp_path: Path) -> None:
    client.put_job("b-hand", task={"content": "true"})
    (tmp_path / "a.yaml").write_text(job("b-good") + job("b-hand"))
    (tmp_path / "b.yaml").write_text(job("b-secret", more="  secrets: {A: b-missing}\n"))
    (tmp_path / "c.yaml").write_text("scheduleId: b-daily\nevery: 1d\njob: b-nothing\n")
    (tmp_path / "d.yaml").write_text(job("b-typo", more="  retrys: 1\n"))
    (tmp_path / "e.yaml").write_text(job("b-notify", more="  notify: secret:b-chat\n"))

    found = errors(client, tmp_path)

    for error, place, word in zip(
        found, "abcde", ("--take-over", "b-missing", "b-nothing", "retries", "b-chat"), strict=True
    ):
        assert error.startswith(f"{place}.yaml:")
        assert word in error
        assert ":None:" not in error
    assert list(commands(client, "b-")) == ["b-hand"]
    token = site.request("POST", "/api/v1/tokens", {"name": "b", "role": "operator"}).json()["token"]
    with Client(site.url, token, ca=site.ca or "") as operator:
        assert "only an admin" in errors(operator, tmp_path / "b.yaml")[0]


def test_a_change_that_would_break_a_schedule_is_reported_with_the_way_out(site: Site, client: Client) -> None:
    schedule = "---\nscheduleId: r-daily\nevery: 1d\njob: r\n"
    post(site, "r", job("r") + schedule)
    (error,) = post(site, "r", job("r", more="params: {size: {type: integer}}\n")).json()["errors"]
    assert error["file"] == "a"
    assert error["message"].endswith("Change or delete it first, for example with --prune")

    (error,) = post(site, "r", schedule, prune=True).json()["errors"]
    assert error["message"] == (
        "schedule r-daily: it could not run any more (it names the job 'r'). Change or delete it first"
    )
    assert commands(client, "r")["r"] == "true"


def test_a_file_that_is_unreadable_causes_no_errors_in_others(client: Client, tmp_path: Path) -> None:
    (tmp_path / "a.yaml").write_text("scheduleId: u-daily\nevery: 1d\njob: u\n")
    (tmp_path / "b.yaml").write_text("jobId: u\ntask: [\n")
    assert [error[:7] for error in errors(client, tmp_path, prune=True)] == ["b.yaml:"]


def test_prune_stays_inside_its_source_and_refuses_an_empty_folder(client: Client, tmp_path: Path) -> None:
    for name in ("one/c-a", "one/c-b", "two/c-c"):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / f"{name}.yaml").write_text(job(name[4:]))
    for path in ("one", "two", "one/c-a.yaml", "one"):
        client.apply(tmp_path / path, prune=True)
    assert list(commands(client, "c-")) == ["c-a", "c-b", "c-c"]

    (tmp_path / "two/c-c.yaml").write_text("# gone\n---\njobs: []\n")
    assert "--prune refuses" in errors(client, tmp_path / "two", prune=True)[0]

    assert "belongs to the source" in errors(client, tmp_path / "one", source="c")[0]
    client.apply(tmp_path / "one", source="c", take_over=True)
    assert [(one["source"], one["revision"]) for one in client.jobs("c-a") if one["jobId"] == "c-a"] == [("c", 1)]


def test_a_plan_is_refused_once_another_apply_has_changed_its_objects(site: Site, client: Client) -> None:
    plan = post(site, "d", job("d-a"), prune=True, dryRun=True).json()["planId"]
    post(site, "d", job("d-b"), prune=True)

    assert post(site, "d", job("d-a"), prune=True, planId=plan).json()["code"] == "APPLY_CONFLICT"
    assert list(commands(client, "d-")) == ["d-b"]


def test_a_dry_run_keeps_no_older_process_out(site: Site) -> None:
    text = job("watched", more="lateAfter: 1h\n")
    with site.store() as store:
        assert post(site, "late", text, dryRun=True).status == 200
        assert "lateAfter" not in store.used_features()
        assert post(site, "late", text).status == 200
        assert "lateAfter" in store.used_features()


def test_editors_get_the_schema_without_a_token(site: Site) -> None:
    with urllib3.PoolManager(ca_certs=site.ca) as pool:
        assert "Job" in pool.request("GET", f"{site.url}/api/v1/apply/schema").json()["definitions"]


def test_two_at_once_never_leave_a_mixture(site: Site, client: Client) -> None:
    def apply(name: str) -> int:
        return post(site, "e", "".join(job(f"e-{n}", name) for n in [*range(40), name]), prune=True).status

    with ThreadPoolExecutor() as threads:
        statuses = list(threads.map(apply, "xyz"))

    found = commands(client, "e-")
    assert 200 in statuses
    assert set(statuses) <= {200, 409}
    assert (len(found), len(set(found.values()))) == (41, 1)


def test_an_apply_that_is_killed_is_completed_by_the_next(own_site: Site, tmp_path: Path) -> None:
    text = job("f-a") + "---\nscheduleId: f-daily\nevery: 1d\njob: f-a\n"
    (own_site.server.home / "failpoint").write_text(f"apply-step-done:kill:{tmp_path / 'pid'}")
    assert post(own_site, "f", text).json()["code"] == "UNANSWERED"
    until(lambda: own_site.request("GET", "/api/v1/jobs").status == 200, within=60)
    with own_site.client() as client:
        assert len(commands(client, "f-")) == 1

    with own_site.store() as store:
        # The task-api could not release the lock; that the next one waits for it needs no 15 s.
        store.redis.pexpire(lock_key(store.keys), 1000)
    assert done(post(own_site, "f", text).json()) == ["create schedule f-daily"]


def test_the_command_prints_a_diff_and_tells_ci_about_drift(site: Site, client: Client, tmp_path: Path) -> None:
    (tmp_path / "a.yaml").write_text(job("g", "echo 1"), encoding="utf-16")
    assert site.dts("apply", tmp_path).returncode == 0
    client.put_job("g", task={"content": "echo 2"})

    drift = site.dts("apply", tmp_path, "--check")

    assert drift.returncode == 1
    assert drift.stdout == f"~ job g  ({tmp_path}/a.yaml:2)\n    - task.content: echo 2\n    + task.content: echo 1\n"
    assert done(json.loads(site.dts("apply", tmp_path, "--json").stdout)) == ["change job g"]
    assert site.dts("apply", tmp_path, "--check").returncode == 0
    (tmp_path / "b.yaml").write_text("jobId: h\ntsak: 1\n")
    for options in ((), ("--offline",)):
        wrong = site.dts("apply", tmp_path, *options)
        assert (wrong.returncode, wrong.stderr.partition(" ")[0]) == (2, f"{tmp_path}/b.yaml:2:")


def test_the_older_commands_leave_managed_schedules_alone(site: Site, tmp_path: Path) -> None:
    post(site, "i", "scheduleId: i\nevery: 1d\ntask: {content: a}")
    (tmp_path / "a.yaml").write_text("scheduleId: i\nevery: 2d\ntask: {content: a}")
    (tmp_path / "crontab").write_text("# dts-id: i\n@daily a\n")
    for words in (("apply", tmp_path / "a.yaml"), ("import", tmp_path / "crontab", "--user", "--replace")):
        refused = site.dts("schedule", *words)
        assert refused.returncode == 2
        assert "`dts apply`" in refused.stderr


def test_pausing_and_pruning_name_the_runs_that_have_retries_left(site: Site, client: Client) -> None:
    schedule = "---\nscheduleId: left-s\ncron: '@yearly'\ntask: {content: 'false', retries: 99}\n"
    text = job("left-j", "false", "  retries: 99\n") + schedule
    post(site, "left", text)
    started = client.run_job("left-j")
    until(lambda: (task := client.get(started.run_id)) and task.started_at, within=60)
    run_id = client.run_schedule("left-s")
    paused = post(site, "left", text + "paused: true\n").json()["warnings"]
    pruned = post(site, "left", job("left-other"), prune=True).json()["warnings"]
    assert site.dts("cancel", run_id, "left-j#1").returncode == 0
    assert [warning.split("`")[1] for warning in paused] == [f"dts cancel {run_id}"]
    commands = {warning.split("`")[1] for warning in pruned}
    assert commands == {f"dts cancel {run_id}", "dts cancel left-j#1", "dts job pause JOB --reason TEXT"}


def test_a_second_rate_of_a_key_is_named_once_within_a_project(site: Site) -> None:
    steps = "{a: {content: date, rates: {api: 1/s}}, b: {content: date, rates: {api: 2/m}}}"
    text = f"projectId: paced\n---\njobId: both\nworkflow: {{tasks: {steps}}}\n"
    for name, rate in {"slow": "4/m", "equal": "60/m", "paced-own": "9/s"}.items():
        text += f"---\njobId: {name}\ntask: {{content: date, rates: {{api: {rate}}}}}\n"
    warnings = post(site, "rates", text, dryRun=True).json()["warnings"]
    within, between = [warning for warning in warnings if "two rates" in warning]
    assert "job both: workflow.tasks.b.rates.api: the key api has two rates, 2/m and 1/s" in within
    assert "job slow: task.rates.api: the key api has two rates, 4/m and 60/m" in between


def test_files_that_are_too_large_together_are_refused_with_the_setting(site: Site, tmp_path: Path) -> None:
    for name in ("large-a", "large-b"):
        (tmp_path / f"{name}.yaml").write_text(job(name, more="# a comment\n" * 400_000))

    refused = site.dts("apply", tmp_path)

    assert "the request is too large; the limit is 8,388,608 bytes. Nothing was changed" in refused.stderr
    assert "in one request. Raise DTS_API_BODY on the server" in refused.stderr
    assert refused.returncode == 2
