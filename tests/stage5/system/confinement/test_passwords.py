"""Viewers get *** for the passwords in a definition by every way, and their copies can't replace them."""

from typing import Any

import pytest

from common.domain.task import Submission
from common.text.passwords import hide_in_field, is_hidden_in_field
from stage5_ops.base.hidden_passwords import without_passwords
from stage5_ops.system.confinement.viewers import ViewerService
from tests.stage5.system.confinement.conftest import YEARLY, Teams
from tests.stage5.system.runners.endpoints import LIVE, endpoints
from tests.stage5.system.runners.world import Visitor

PASSWORD = "hunter2"
COMMAND = {
    "content": f"PGPASSWORD={PASSWORD} dump",
    "env": {"API_TOKEN": PASSWORD, "DB": f"postgres://app:{PASSWORD}@db/shop", "REGION": "eu-west"},
}
HEADERS = {"Authorization": f"Bearer {PASSWORD}", "Cookie": f"id={PASSWORD}", "X-Api-Key": PASSWORD}
CALL = {"http": {"url": f"https://shop/a?token={PASSWORD}", "headers": HEADERS, "json": {"password": PASSWORD}}}
STEPS = {"tasks": {"env": COMMAND, "params": CALL}}
IDS = {
    "job": ["billing-command", "billing-call", "billing-both"],
    "schedule": ["billing-command", "billing-own-command", "billing-own-call", "billing-own-both"],
    "task": ["billing-plain"],
    "workflow": [],
}


def define(root: Visitor) -> dict[str, list[str]]:
    """Store and run jobs, schedules and a task with passwords. Returns the ids of everything by its kind."""
    ids = {kind: list(names) for kind, names in IDS.items()}
    for name, work in {"command": {"task": COMMAND}, "call": {"task": CALL}, "both": {"workflow": STEPS}}.items():
        job = f"/api/v1/jobs/billing-{name}"
        assert root.call(job, "PUT", work | {"schedule": YEARLY}).status == 201
        assert root.call(job, "PUT", work | {"schedule": YEARLY, "approval": True}).status == 200
        assert root.call(f"/api/v1/schedules/billing-own-{name}", "PUT", work | YEARLY).status == 201
        run = root.call(f"{job}/runs", "POST", {}).json
        ids["workflow"] += [run["workflowId"]] if name == "both" else []
        ids["task"] += [f"{run['workflowId']}.{step}" for step in STEPS["tasks"]] if name == "both" else [run["taskId"]]
    assert root.call("/api/v1/tasks", "POST", COMMAND | {"taskId": "billing-plain", "project": "billing"}).status < 300
    return ids


def written(answer: dict[str, Any]) -> dict[str, Any]:
    return {name: answer[name] for name in ("task", "workflow", "schedule", "cron", "approval") if name in answer}


@pytest.mark.parametrize(
    ("path", "value", "shown"),
    [
        (("env", "PGPASSWORD"), "a token=b", "***"),
        (("env", "DB"), "postgres://app:hunter2@db", "postgres://app:***@db"),
        (("env", "PGPASSFILE"), "/etc/pgpass", "/etc/pgpass"),
        (("http", "headers", "authorization"), "Basic abc", "***"),
        (("http", "headers", "Authorization"), "Bearer $TOKEN", "Bearer $TOKEN"),
        (("http", "body"), "user=ann&password=hunter2", "user=ann&password=***"),
        (("content",), "mysql -p'hunter 2' shop", "mysql -p*** shop"),
        (("content",), "echo '***'; ls *** && mysql -p$PW", "echo '***'; ls *** && mysql -p$PW"),
    ],
)
def test_whatever_is_hidden_is_recognised_in_a_copy(path: tuple[str, ...], value: str, shown: str) -> None:
    assert hide_in_field(path, value) == shown
    assert not is_hidden_in_field(path, value)
    assert is_hidden_in_field(path, shown) == (shown != value)


def test_a_dead_letter_shows_no_password_even_if_it_is_cut() -> None:
    body = Submission.of(**COMMAND).model_dump_json()
    for letter in (body, body[: body.index(f'"{PASSWORD}') + 7]):
        assert PASSWORD[:6] not in without_passwords({"letters": [{"body": letter}]})["letters"][0]["body"]


@pytest.mark.long
@pytest.mark.timeout(600)
@pytest.mark.parametrize("projects", [(), ("billing",)])
def test_no_route_page_or_stream_shows_a_password_to_a_viewer(teams: Teams, projects: tuple[str, ...]) -> None:
    teams.token("vera", "viewer", *projects)
    root, vera = teams.visitor("root"), teams.visitor("vera")
    ids = define(root)
    shown: dict[Visitor, set[str]] = {root: set(), vera: set()}
    for endpoint in endpoints(teams):  # type: ignore[arg-type]
        if endpoint.method != "GET":
            continue
        for path, _ in endpoint.paths(ids) if "<" in endpoint.path else [(endpoint.path, "")]:
            # The admin comes first, and fills the caches of the console.
            for visitor, paths in shown.items():
                answers = [endpoint.ask(visitor, path), *([visitor.page(path, **LIVE)] if endpoint.is_page else [])]
                assert 500 not in {answer.status for answer in answers}, path
                if any(PASSWORD in answer.text for answer in answers):
                    paths.add(path)
    assert shown[vera] == set()
    assert shown[root] >= {"/api/v1/tasks", "/api/v1/schedules", "/jobs/billing-call/definition", "/jobs"}
    assert "eu-west" in vera.page("/tasks/billing-plain").text
    for search in ("/api/v1/jobs?containing=", "/api/v1/schedules?search=", "/jobs?search="):
        assert "billing-" not in vera.page(search + PASSWORD).text.partition("<tbody")[2]
        assert "billing-" not in str(vera.call(search + PASSWORD).json)
    assert "billing-call" in root.call(f"/api/v1/jobs?containing={PASSWORD}").text


@pytest.mark.long
def test_an_operator_of_one_project_is_still_a_viewer_in_another(teams: Teams) -> None:
    ids = define(teams.visitor("root"))
    for operated, sees in (("billing", True), ("default", False)):
        service: Any = ViewerService(teams.service, [operated])
        answers = [
            service.job("billing-call"),
            service.job("billing-call", 1),
            service.schedule("billing-own-both"),
            service.job_list(100, "", "billing-own"),
            service.get("billing-plain"),
            service.document("billing-plain"),
            service.approval(ids["task"][1]),
        ]
        assert [PASSWORD in repr(answer) for answer in answers] == [sees] * len(answers)


@pytest.mark.long
def test_the_copy_of_a_viewer_cannot_replace_a_password(teams: Teams) -> None:
    teams.token("vera", "viewer")
    root, vera = teams.visitor("root"), teams.visitor("vera")
    define(root)
    imported = {"content": "#!/bin/sh\ncd; dump", "env": {"PGPASSWORD": PASSWORD}}
    root.call("/api/v1/schedules/billing-line", "PUT", YEARLY | {"task": imported})
    for path in ("jobs/billing-call", "jobs/billing-both", "schedules/billing-own-command", "schedules/billing-line"):
        path = f"/api/v1/{path}"  # noqa: PLW2901
        copy = vera.call(path)
        applied = {"source": "git", "takeOver": True, "files": [{"name": "a.json", "text": copy.text}]}
        for refused in (root.call(path, "PUT", written(copy.json)), root.call("/api/v1/apply", "POST", applied)):
            assert (refused.status, "as viewers see it" in refused.text) == (422, True), refused.text
        assert root.call(path, "PUT", written(root.call(path).json)).status == 200
        assert PASSWORD in root.call(path).text
    task = vera.call("/api/v1/tasks/billing-plain").json
    assert "as viewers see it" in root.call("/api/v1/tasks", "POST", {"content": "a", "env": task["env"]}).text
    assert root.call("/api/v1/tasks", "POST", {"content": "# dts: ignore[plain-text]\necho token=***"}).status < 300
