"""Viewers get *** for the passwords in a definition by every way, and their copies can't replace them."""

from typing import Any

import pytest

from common.domain.task import Submission
from common.features.admission.hidden_values import hidden_values
from common.features.notifications.options import KNOWN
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


WEBHOOKS = [
    "https://hooks.slack.com/services/T0/B0/hunter2",
    "https://oapi.dingtalk.com/robot/send?access_token=hunter2",
    *(f"https://open.{host}/open-apis/bot/v2/hook/hunter2" for host in ("feishu.cn", "larksuite.com")),
    "https://qyapi.weixin.qq.com/cgi-bin/webhook/send?key=hunter2",
    "https://api.telegram.org/bot12:hunter2/sendMessage?chat_id=1",
    *(f"https://{host}/api/webhooks/12/hunter2" for host, chat in KNOWN.items() if chat == "discord"),
    "https://shop.webhook.office.com/webhookb2/a@b/IncomingWebhook/hunter2",
    "https://prod-1.westus.logic.azure.com:443/workflows/a/invoke?sv=1.0&sig=hunter2",
]


def test_the_webhook_of_each_known_chat_is_tested() -> None:
    assert {url.split("/")[2] for url in WEBHOOKS} >= KNOWN.keys()


@pytest.mark.parametrize(
    "task",
    [
        {"content": ["x", "--password", "a hunter2"]},
        {"content": ["x", "--password=a;hunter2"]},
        {"content": ["curl", "https://shop/?a&b", "-u", "me:hunter2"]},
        {"content": ["mysql", "-uroot", "-phunter2"]},
        {"content": ["sh", "-c", "mysql -phunter2"]},
        {"content": """curl -d '{"password":"hunter2"}'"""},
        {"content": r'curl -d "{\"apiKey\": \"hunter2\"}"'},
        {"content": 'password = "a hunter2"'},
        {"content": "os.environ['PGPASSWORD'] = 'hunter2'"},
        {"content": 'get(url, headers={"Authorization": "Bearer hunter2"})'},
        {"content": "a", "env": {"CFG": '{"password": "hunter2"}'}},
        {"content": 'curl -H "Authorization: Bearer $BILLING"', "env": {"BILLING": PASSWORD}},
        {"http": {"url": "https://a", "headers": {"Content-Type": "text/json"}, "body": '{"token": "hunter2"}'}},
        {"http": {"url": "https://a", "headers": {"Authorization": "Bearer $BILLING"}}, "env": {"BILLING": PASSWORD}},
        {"http": {"url": "https://a/?token=${BILLING}"}, "env": {"BILLING": PASSWORD}},
        {"content": f"curl {WEBHOOKS[0]}"},
        *({"content": "a", "env": {"CHAT": url}} for url in WEBHOOKS),
    ],
)
def test_a_password_is_hidden_in_each_form_and_the_copy_is_refused(task: dict[str, Any]) -> None:
    shown = without_passwords(task)
    assert PASSWORD not in str(shown)
    assert not list(hidden_values((), Submission.of(**task)))
    assert list(hidden_values((), Submission.of(**shown)))


@pytest.mark.parametrize(
    "content",
    [
        'print({"password": "***"}); config["token"] = "***"',
        """curl -d '{"password":"'"$PW"'", "token": "$TOKEN", "sort_key": "name", "token_type": "bearer"}'""",
        'headers = {"Authorization": "Bearer " + token, "Cookie": "id=%s" % session}',
        'print("the token = ", token, "!"); password = os.environ["PW"]',
        'echo "Password: "; read x; echo "password = ***"; [ "$TOKEN" = "none" ]',
        "curl https://hooks.slack.com/services/T0/$KEY https://api.telegram.org/bot$KEY/a https://discord.com/channels/1",
        ["mysql", "-p", "shop"],
        ["echo", "***", "--password-file=/etc/a"],
    ],
)
def test_what_only_resembles_a_password_is_shown_and_accepted(content: str | list[str]) -> None:
    task = {"content": content, "env": {"REGION": "eu"}}
    assert without_passwords(task) == task
    assert not list(hidden_values((), Submission.of(**task)))


@pytest.mark.parametrize(
    "text", ["psql postgres://app:hunter2@db", "PGPASSWORD='hunter2 a' b", '{"token": "hunter2"}', "mysql -p'hunter2'"]
)
def test_a_list_shows_no_part_of_a_password_wherever_it_cuts(text: str) -> None:
    for end in range(len(text)):
        part = text[:end]
        task = {"content": part, "env": {"A": part}, "http": None, "truncated": ["env"]}
        rows = [task | {"content": "a"}, task | {"truncated": ["content"]}, {"command": part.rjust(600)}]
        assert "hun" not in str(without_passwords(rows))


@pytest.mark.long
def test_the_lists_of_the_server_show_no_beginning_of_a_password(teams: Teams) -> None:
    teams.token("vera", "viewer")
    root, vera = teams.visitor("root"), teams.visitor("vera")
    start = f" postgres://app:{PASSWORD}"
    task, scheduled = ({"content": "echo".ljust(cut - len(start), "o") + f"{start}-more@db"} for cut in (1000, 600))
    assert root.call("/api/v1/tasks", "POST", task).status < 300
    assert root.call("/api/v1/schedules/long", "PUT", YEARLY | {"task": scheduled}).status < 300
    for path in ("/api/v1/tasks", "/api/v1/schedules"):
        assert [PASSWORD in visitor.call(path).text for visitor in (root, vera)] == [True, False]
    assert [PASSWORD in visitor.page("/jobs").text for visitor in (root, vera)] == [True, False]


@pytest.mark.long
@pytest.mark.timeout(60)
@pytest.mark.parametrize("part", ["a=", "mysql -pa ", 'token = "a" '])
def test_a_long_script_is_searched_in_one_pass(part: str) -> None:
    assert PASSWORD not in hide_in_field(("content",), f"{part * (500_000 // len(part))} token={PASSWORD}")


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
