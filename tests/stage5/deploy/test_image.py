"""Builds the image of HEAD, and follows docs/docker.md from outside the container, through a published port."""

import json
import re
import shlex
import tempfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import pytest
import yaml

from dts_tools.lab.until import until
from tests.stage5.deploy.container_host import ADDRESS, ROOT, ContainerHost

pytestmark = [
    pytest.mark.needs("root", "git history", "podman", "runc", "debootstrap", "ip", "iptables", "curl"),
    pytest.mark.timeout(2400),
]

PAGE = (ROOT / "docs/docker.md").read_text().replace("dts.example.com", ADDRESS)
WITHIN = 240
URL = "https://127.0.0.1:8080"


def blocks(heading: str) -> list[str]:
    section = PAGE.split(f"# {heading}\n")[1].partition("\n## ")[0]
    return re.findall(r"^```\w+\n(.*?)^```", section, re.MULTILINE | re.DOTALL)


@pytest.fixture(scope="module")
def engine() -> type[ContainerHost]:
    """podman. `on_docker.py` runs the same tests on Docker."""
    return ContainerHost


@pytest.fixture(scope="module")
def host_with_image(engine: type[ContainerHost]) -> Iterator[ContainerHost]:
    with closing(engine(Path(tempfile.mkdtemp(prefix="dts-", dir="/var/tmp")))) as host:
        host.import_base()
        host.run(f"cd {shlex.quote(str(ROOT))}; {blocks('Docker and podman')[0]}")
        yield host


@pytest.fixture
def host(host_with_image: ContainerHost) -> Iterator[ContainerHost]:
    yield host_with_image
    # pytest shows this if the test has failed.
    print(host_with_image.run("docker ps -aq | xargs -rn1 docker logs 2>&1"))  # noqa: T201
    host_with_image.remove_containers()
    host_with_image.run("docker volume prune --force")


def wait_for_log(host: ContainerHost, text: str, container: str = "dts") -> str:
    until(lambda: text in host.run(f"docker logs {container} 2>&1"), WITHIN, every=1, what=text)
    return host.run(f"docker logs {container} 2>&1")


def start(host: ContainerHost, command: str) -> str:
    """Start the server's container, and return its log."""
    host.run(command)
    return wait_for_log(host, "Admin token:")


class Api:
    """A client on the host. It keeps the CA and the token of the first container."""

    def __init__(self, host: ContainerHost, token: str) -> None:
        host.run("docker cp dts:/var/lib/dts/server/keys/ca.pem .")
        self._host = host
        self._curl = f"curl -sS --fail-with-body --cacert ca.pem -H 'Authorization: Bearer {token}'"

    def call(self, method: str, path: str, **body: object) -> dict:
        data = f"--json {shlex.quote(json.dumps(body))}" if body else ""
        return json.loads(self._host.run(f"{self._curl} -X {method} {data} {URL}/api/v1/{path}"))

    def submit(self, content: str, agent: str, **fields: object) -> str:
        task = {"name": "test", "type": "SHELL", "content": content, "labels": {"dts.agent": agent}}
        return self.call("POST", "tasks", **task, **fields)["taskId"]

    def succeeded(self, task_id: str) -> dict:
        def task() -> dict:
            found = self.call("GET", f"tasks/{task_id}")
            assert found["status"] == "SUCCESS", found
            return found

        return until(task, WITHIN, every=0.5)

    def check_secret(self, agent: str) -> None:
        self.succeeded(self.submit('test "${#KEY}" = 12', agent, secrets={"KEY": "outside"}))


def test_a_team_follows_the_page_and_loses_nothing_to_a_kill(host: ContainerHost) -> None:
    bare = blocks("Try it")[0].splitlines()[0]
    log = start(host, bare)
    assert f"Console:      {URL} " in log
    token = host.run(re.findall(r"Admin token: +(.*)", log)[0]).strip()
    assert token not in log
    assert "its volume has no name" not in log
    assert "Logged in" in host.run(re.findall(r"docker exec \w+ dts login .*", log)[0])
    api = Api(host, token)
    assert "docker exec CONTAINER dts server admin-token" in host.run(f"curl -f --cacert ca.pem {URL}/login")
    api.call("PUT", "secrets/outside", value="from-outside", anyTask=True)
    assert "`server --name HOST`" in host.run("docker exec dts dts agent token 2>&1")

    api.succeeded(api.submit("true", "dts-server"))
    operator = api.call("POST", "tokens", name="ann", role="operator")["token"]
    task = shlex.quote(json.dumps({"content": "cat /var/lib/dts/server/admin-token"}))
    curl = f"curl -sS --cacert ca.pem -H 'Authorization: Bearer {operator}'"
    assert "no agent offers one" in host.run(f"{curl} --json {task} {URL}/api/v1/tasks")

    # The task's first attempt never ends. The next container has another host name.
    content = 'test "$TASK_ATTEMPT" = 2 || { touch /tmp/begun; sleep 3000; }'
    long_task = api.submit(content, "dts-server", onAgentLost="wait", timeout=3000)
    until(lambda: "begun" in host.run("docker exec dts ls /tmp"), WITHIN, every=1)
    host.run(f"{host.KILL_AND_REMOVE} dts")
    (server,) = blocks("Start")
    start(host, server)
    assert api.succeeded(long_task)["attempt"] == 2

    login, secret = blocks("Log in")
    assert "hello" in host.run(login)
    host.run(f"echo a-long-password > password.txt; {secret}")
    assert "/var/lib/dts/server" in host.run("docker exec dts dts doctor 2>&1")
    # Without --init, an orphan is still collected.
    orphan = host.run("docker exec dts sh -c 'sleep 0.1 & echo $!'").strip()
    until(lambda: orphan not in host.run("docker exec dts ls /proc").split(), WITHIN, every=1)

    invite, join = blocks("A second machine")
    host.run(join.replace("URL TOKEN", host.run(invite).strip().removeprefix("dts agent join ")))
    api.check_secret("worker-1")

    host.run(blocks("Backup")[0])
    host.run("docker stop dts-agent dts")
    assert host.run("docker inspect --format '{{.State.ExitCode}}' dts-agent dts").split() == ["0", "0"]
    host.run(f"{blocks('Upgrade')[0]} docker rm dts-agent; docker volume rm dts")

    restore, resume = blocks("Restore")
    host.run(restore)
    start(host, server.replace("-v dts:", "-v dts-restored:"))
    host.run(resume)
    host.run(re.sub("agent join .*", "agent run", join))
    assert api.succeeded(long_task)["attempt"] == 2
    api.check_secret("dts-server")
    api.check_secret("worker-1")


def test_the_defaults_leak_nothing_and_a_stop_waits(host: ContainerHost) -> None:
    bare = blocks("Try it")[0].splitlines()[0]
    host.run(re.findall(r"docker exec \w+ dts login .*", start(host, bare))[0])
    dts = "docker exec -i dts dts"
    assert "at least 6 bytes" in host.run(f"! echo short | {dts} secret add pin --any-task 2>&1")
    host.run(f"echo a-long-password | {dts} secret add db --any-task")
    dump = shlex.quote("env > $TASK_ARTIFACTS/env")
    assert "contains a secret" in host.run(f"! {dts} submit --wait --secret KEY=db {dump} 2>&1")
    assert "DTS_SMTP_URL is not set" in host.run(f"! {dts} submit --notify mailto:ops@localhost true 2>&1")

    host.run(f"{dts} submit --task-id slow --env PGPASSWORD=hunter22 'until [ -e /tmp/go ]; do sleep 0.1; done'")
    viewer = host.run(f"{dts} token add ann --role viewer").strip()
    seen = host.run(f"curl -sS --insecure -H 'Authorization: Bearer {viewer}' {URL}/api/v1/tasks/slow")
    assert json.loads(seen)["env"] == {"PGPASSWORD": "***"}

    until(lambda: json.loads(host.run(f"{dts} get slow --json"))["status"] == "RUNNING", WITHIN, every=1)
    # podman refuses `exec` during a stop, so the task's file is created from outside.
    pid = host.run("docker inspect --format '{{.State.Pid}}' dts").strip()
    with ThreadPoolExecutor() as background:
        stop = background.submit(host.run, "docker stop dts")
        try:
            wait_for_log(host, "waiting for 1 running tasks: slow")
        finally:
            host.run(f"touch /proc/{pid}/root/tmp/go")
        stop.result()
    assert host.run("docker inspect --format '{{.State.ExitCode}}' dts") == "0\n"
    host.run("docker start dts")
    task = until(lambda: json.loads(host.run(f"{dts} get slow --json")), WITHIN, every=1)
    assert (task["status"], task["attempt"]) == ("SUCCESS", 1)


def test_the_small_compose_file_is_healthy_after_the_advice_for_a_mounted_folder(host: ContainerHost) -> None:
    service = yaml.safe_load((ROOT / "stage5_ops/deploy/compose.server.yaml").read_text())["services"]["server"]
    program, *arguments = [*service["entrypoint"], *service["command"]]
    options = f"--read-only --cap-drop ALL --hostname {service['hostname']} -p {service['ports'][0]}"
    options += f" -v $PWD/folder:/var/lib/dts --entrypoint {program} dts:local {shlex.join(arguments)}"
    refusal = host.run(f"mkdir folder; ! docker run --rm {options} 2>&1")
    host.run(re.findall(r"`(sudo chown 10001) PATH`", refusal)[0] + " folder")

    assert "Console:      http://127.0.0.1:8080 " in start(host, f"docker run -d --name dts {options}")
    # podman splits the arguments at blanks.
    check = shlex.join(" ".join(service["healthcheck"]["test"][1:]).split())
    until(lambda: host.run(f"docker exec dts {check} && {check}"), WITHIN, every=1)
    assert host.run("docker exec dts dts server admin-token") == host.run("cat folder/server/admin-token")


def test_a_server_on_another_port_names_it_and_warns_of_a_forgotten_volume(host: ContainerHost) -> None:
    port, listen = re.findall(r"`([^`]*9090)`", PAGE)
    log = start(host, f"docker run -d --name dts {port} dts:local server --name {ADDRESS} {listen}")
    assert "its volume has no name" in log
    url = re.findall(r"Console: +(\S+)", log)[0]
    assert "admin-token" in host.run(f"curl --fail --insecure {url}/login")


def test_an_agent_of_another_user_waits_for_its_server_and_stops_at_a_signal(host: ContainerHost) -> None:
    host.run("mkdir own; chown 1000 own")
    as_in_docker = f"--user 1000 {host.NO_ACCOUNT} -v $PWD/own:/var/lib/dts"
    host.run(f"docker run -d --name dts {as_in_docker} dts:local dts agent join {URL} dts_join_{'a' * 43}")
    wait_for_log(host, "waiting")
    assert host.run("docker stop --time 120 dts >&2; docker wait dts") == "143\n"


def test_the_image_has_its_roles_tools_and_bytecode_and_can_be_extended(host: ContainerHost) -> None:
    for words in ("--help", "scheduler --help", "agent --help"):
        assert "Usage: python -m stage5_ops" in host.run(f"docker run --rm --network none dts:local {words}")

    (host.home / "more").mkdir()
    (host.home / "more/Dockerfile").write_text(blocks("More programs")[0])
    host.run("docker build -t more more")
    inside = "docker run --rm --network none more bash -ec"
    imports = 'python -v -c "import argparse, holidays, humanize, stage5_ops.base.image"'
    loaded = host.run(f"{inside} 'type curl git ssh jq uv rsync; {imports}' 2>&1")
    assert set(re.findall(r"code object from .*\.(pyc?)\b", loaded)) == {"pyc"}
    # With a shared machine id, another host would look like a restarted one.
    host.run(f"{inside} 'test ! -s /etc/machine-id'")
    installed = host.run(f"{inside} 'cd /opt/dts/lib/*/site-packages; find common dts_tools stage*'")
    tracked = host.run(f"cd {shlex.quote(str(ROOT))}; git ls-tree -r --name-only HEAD common dts_tools stage*")
    assert set(tracked.splitlines()) - set(installed.splitlines()) == set()
