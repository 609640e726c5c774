"""Clients from the standard generator, and examples/spring-boot, work with a real `dts server`."""

import json
import os
import re
import secrets
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from dts_tools.lab.ports import LOOPBACK, free_ports
from dts_tools.lab.until import until
from tests.client.generated.tools import EXAMPLE, MAVEN, QUICK_JVM, TSC, run
from tests.stage5.agents.joined.servers import Site
from tests.support.quiet_schedules import postponed
from tests.support.web import http_request

pytestmark = pytest.mark.needs("javac", "mvn", "npm")

ENDLESS = 1_000_000_000
"""With this many shops, a call lasts until the test ends it."""


class Billing:
    """A copy of the example, its process, and the server that calls it."""

    def __init__(self, site: Site) -> None:
        self.site = site
        self.folder = site.home / "billing"
        self.log = site.home / "billing.log"
        self.port = next(free_ports())
        self.token = secrets.token_hex(16)
        self.env = {"DTS_API_URL": site.url, "DTS_API_TOKEN": self.dts("token", "add", "app", "--role", "operator")}
        self.process: subprocess.Popen[bytes] | None = None

    def install(self) -> None:
        shutil.copytree(EXAMPLE, self.folder, ignore=shutil.ignore_patterns("target", "*.db"))
        run(self.folder, *MAVEN, "package", **self.env)
        job = self.folder / "settle.yaml"
        job.write_text(postponed(job.read_text()).replace(":8081", f":{self.port}").replace("30s", "100ms"))
        self.dts("secret", "add", "settle-token", "--job", "settle", given=self.token)
        # The whole folder, because the output of the build must not disturb `dts apply examples`.
        self.dts("apply", self.folder)
        self.dts("schedule", "pause", "settle")

    def start(self, token_expires: str = "2999-01-01T00:00:00Z") -> None:
        env = os.environ | self.env | {"BILLING_TOKEN": self.token, "BILLING_TOKEN_EXPIRES": token_expires}
        command = ["java", *QUICK_JVM, "-jar", "target/billing.jar", f"--server.port={self.port}"]
        with self.log.open("w") as log:
            process = subprocess.Popen(command, cwd=self.folder, env=env, stdout=log, stderr=log)
        self.process = process
        until(lambda: self.logged("Started Application") or process.poll() is not None, within=180)
        assert process.poll() is None, self.log.read_text()

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()
            self.process = None

    def logged(self, pattern: str) -> list[str]:
        return sorted(re.findall(pattern, self.log.read_text()))

    def post(self, path: str, token: str) -> Any:
        url = f"http://{LOOPBACK}:{self.port}{path}"
        return http_request("POST", url, headers={"Authorization": f"Bearer {token}"}).json()

    def dts(self, *words: str | Path, given: str = "") -> str:
        done = self.site.server.run(*words, given=given)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout.strip()

    def ask_dts(self, method: str, path: str, body: Any = None) -> Any:
        answer = self.site.request(method, f"/api/v1{path}", body)
        assert answer.status < 300, answer.data
        return answer.json()

    def settle(self, day: str, shops: int) -> str:
        """Start a run, and return the path of its workflow."""
        started = self.ask_dts("POST", "/jobs/settle/runs", {"params": {"day": day, "shops": shops}})
        return f"/workflows/{started['workflowId']}"

    def ended(self, path: str) -> Any:
        """Wait for the end of a task or workflow, and return it."""
        until(lambda: self.ask_dts("GET", path)["status"] in ("SUCCESS", "FAILED", "CANCELLED"), within=180)
        return self.ask_dts("GET", path)

    def shards(self, path: str) -> list[Any]:
        return [self.ended(f"/tasks/{task['taskId']}") for task in self.ended(path)["tasks"]]


@pytest.fixture(scope="module")
def built(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Billing]:
    with Site(tmp_path_factory.mktemp("site")) as site:
        site.start().join("worker", env={"DTS_SLOTS": "3"})
        billing = Billing(site)
        billing.install()
        yield billing
        billing.kill()


@pytest.fixture
def billing(built: Billing) -> Billing:
    if not built.process:
        built.start()
    return built


def test_the_java_client_sends_and_reads_the_right_values(built: Billing, tmp_path: Path) -> None:
    built.dts("project", "add", "shop")
    escapes = "".join(f"\\{byte:03o}" for byte in range(256))
    script = f"cd $TASK_ARTIFACTS && mkdir out && printf '{escapes}' >'out/all bytes'"
    task_id = built.ask_dts("POST", "/tasks", {"content": script})["taskId"]
    artifact = f"/api/v1/tasks/{task_id}/artifacts/out/all%20bytes"
    until(lambda: built.site.request("GET", artifact).status == 200, within=120)
    shutil.unpack_archive(built.folder / "target/billing.jar", tmp_path, "zip")
    java = ("java", *QUICK_JVM, "-cp", "classes:lib/*", Path(__file__).with_name("UseClient.java"))

    seen = json.loads(run(tmp_path / "BOOT-INF", *java, task_id, **built.env))

    assert json.loads(seen.pop("sent")) == {"content": "true", "memory": 4 * 2**30}
    assert seen == {
        "memory": 4 * 2**30,
        "tasks in the project": 1,
        "artifact": bytes(range(256)).hex(),
        "exact numbers": True,
        "new field": "x",
        "new value": "FROZEN",
    }
    assert built.ask_dts("GET", "/jobs/from-java")["workflow"]["tasks"]["a"] == {
        "http": {"url": f"{built.site.url}/healthz", "json": {"shops": [1, 2**63 - 1]}},
        "onlyIf": {"from": "region", "equals": "eu"},
    }


def test_the_typescript_client_compiles(built: Billing, tmp_path: Path) -> None:
    document = f"{built.site.url}/api/v1/openapi.json"
    settings = {"generatorName": "typescript-fetch", "inputSpec": document, "output": tmp_path}
    options = [f"-Dopenapi.generator.maven.plugin.{name}={value}" for name, value in settings.items()]
    run(built.folder, *MAVEN, "openapi-generator:generate", *options)
    (tmp_path / "use.ts").write_text(
        'import { TasksApi } from "./index";\n'
        'new TasksApi().submitTask({ submission: { content: "true", timeout: 60 }, project: "shop" });\n'
    )
    assert run(tmp_path, *TSC, "--strict", "--noEmit", "use.ts") == ""


def test_the_application_submits_a_task_once_and_only_with_its_token(billing: Billing) -> None:
    assert billing.post("/reports/2020-01-01", "wrong")["code"] == 401
    task_id = billing.post("/reports/2020-01-01", billing.token)["taskId"]
    assert billing.post("/reports/2020-01-01", billing.token)["taskId"] == task_id
    assert billing.ended(f"/tasks/{task_id}")["result"] == "report of 2020-01-01\n"


def test_the_nightly_run_divides_the_shops_among_three_shards(billing: Billing) -> None:
    started = billing.ask_dts("POST", "/schedules/settle/run")
    shards = billing.shards(f"/workflows/{started['workflowId']}")
    assert [shard["status"] for shard in shards] == ["SUCCESS"] * 3
    assert all('"settled":3' in shard["result"] for shard in shards)


def test_the_handler_stops_after_a_cancel(billing: Billing) -> None:
    workflow = billing.settle("2020-01-02", ENDLESS)
    until(lambda: len(billing.logged(r"settled 2020-01-02 of shop [012]\n")) == 3, within=120)
    billing.ask_dts("DELETE", workflow)
    task_ids = {shard["taskId"] for shard in billing.shards(workflow)}
    until(lambda: task_ids <= set(billing.logged(r"stopped (\S+)")), within=120)
    assert billing.ended(workflow)["status"] == "CANCELLED"


def test_a_kill_during_the_call_fails_the_run_and_no_work_is_repeated(billing: Billing) -> None:
    workflow = billing.settle("2020-01-03", ENDLESS)
    until(lambda: len(billing.logged(r"settled 2020-01-03 of shop [012]\n")) == 3, within=120)
    billing.kill()
    assert [(shard["status"], shard["attempt"]) for shard in billing.shards(workflow)] == [("FAILED", 3)] * 3

    billing.start()
    assert billing.ended(billing.settle("2020-01-03", 3))["status"] == "SUCCESS"
    assert billing.logged(r"(\w+) 2020-01-03 of shop") == ["skipped"] * 3


def test_an_expired_token_fails_the_run_despite_the_status_200(built: Billing, request: pytest.FixtureRequest) -> None:
    built.kill()
    request.addfinalizer(built.kill)
    built.start(token_expires="2020-01-01T00:00:00Z")
    shards = built.shards(built.settle("2020-01-04", 3))
    assert [shard["status"] for shard in shards] == ["FAILED"] * 3
    assert all("expired token" in shard["result"] for shard in shards)
    assert not built.logged("settled")
