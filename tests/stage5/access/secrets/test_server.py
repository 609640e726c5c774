"""Secrets with a real `dts server`, and the commands that an admin types."""

import json
import os
import re
import subprocess
import sys
from functools import partial
from hashlib import sha256
from pathlib import Path

import pytest

from dts_tools.lab.until import until
from stage5_ops.access.secrets.key_file import read_keys
from stage5_ops.base.children import die_with
from tests.stage5.access.secrets.conftest import VALUE, key_file
from tests.stage5.agents.joined.machines import SERVER, Network, run_nginx
from tests.stage5.agents.joined.servers import Site
from tests.stage5.hosting.server.running import STEADY, ServerProcess

pytestmark = pytest.mark.long


def dts(site: Site, line: str, given: str = "", code: int = 0) -> str:
    return site.server.succeeds(*line.split(), given=given, code=code)


def arrives(site: Site, name: str, value: str) -> bool:
    """Return whether a task gets exactly this value."""
    with site.client() as client:
        task = client.wait(client.submit('sha256sum < "$FILE"', secret_files={"FILE": name}).task_id, 60)
    assert task.result
    return sha256(value.encode()).hexdigest() in task.result.output


def test_only_a_single_line_loses_its_newline_and_an_argument_is_no_value(site: Site) -> None:
    assert "at least 6 bytes" in dts(site, "secret set pin --any-task", "12345\r\n", code=2)
    dts(site, "secret set pin --any-task", "123456\r\n")
    assert arrives(site, "pin", "123456")
    assert "pin (version 2) may be used by any task" in dts(site, "secret set pin", "first\nsecond ü\n")
    assert arrives(site, "pin", "first\nsecond ü\n")
    assert VALUE not in dts(site, f"secret set pin {VALUE}", code=2)
    assert "pin\tremoved" in dts(site, "secret remove pin")


def test_a_run_that_leaves_its_secret_in_an_artifact_fails_and_keeps_its_other_files(site: Site) -> None:
    script = 'cd "$TASK_ARTIFACTS"; env > env.txt; echo done > "report-$A.txt"'
    with site.client() as client:
        client.put_secret("left", VALUE, any_task=True)
        task = client.wait(client.submit(script, secrets={"A": "left"}, retries=2).task_id, 60)
    path = f"/api/v1/tasks/{task.task_id}/artifacts"
    until(lambda: site.request("GET", path).json()["state"] == "complete", within=60)

    assert (task.status, task.attempt) == ("FAILED", 1)
    assert "env.txt was not kept: it contains a secret" in dts(site, f"get {task.task_id}")
    assert site.request("GET", f"{path}/env.txt").status == 404
    assert site.request("GET", f"{path}/report-***.txt").data == b"done\n"
    assert VALUE.encode() not in site.request("GET", path).data


def test_a_task_waits_for_an_agent_that_may_have_its_secret(site: Site) -> None:
    dts(site, "secret set web --any-task --label role=web", VALUE)
    dts(site, "submit --task-id waits --secret PASSWORD=web true")
    with site.client() as client:
        until(lambda: "the secret web is only for agents with role=web" in str(client.explain("waits")), within=30)
        dts(site, "secret allow web --label role=db")
        assert client.wait("waits", 60).status == "SUCCESS"


@pytest.mark.timed
def test_a_running_task_outlasts_the_server_and_its_secret(tmp_path: Path) -> None:
    with Site(tmp_path, STEADY) as site, site.start().client() as client:
        agent = site.join("db1")
        client.put_secret("once", VALUE, any_task=True)
        script = f"touch {tmp_path}/runs; until [ -e {tmp_path}/stop ]; do sleep 0.1; done"
        task_id = client.submit(script, secrets={"A": "once"}, on_agent_lost="wait").task_id
        until((tmp_path / "runs").exists, within=60)
        client.remove_secret("once")
        site.server.kill()
        until(lambda: "lease lost" in agent.log, within=60)
        site.start()
        # No other task starts until the agent has asked again for this one.
        assert client.wait(client.submit("true").task_id, 60).status == "SUCCESS"
        (tmp_path / "stop").touch()
        assert client.wait(task_id, 60).status == "SUCCESS"
        assert len(list(client.audit(verb="secret.use", about=task_id))) == 1


def test_a_key_comes_from_another_server_while_this_one_runs(site: Site, tmp_path: Path) -> None:
    dts(site, "secret set kept --any-task", VALUE)
    other = tmp_path / "other"
    dts(site, f"server keys import --data {other}", dts(site, f"server keys export --data {site.server.data}"))
    added = read_keys(key_file(other / "keys" / "secret-keys"))[-1]
    dts(site, f"server keys import --data {site.server.data}", dts(site, f"server keys export --data {other}"))
    assert f"with the key {added.id} now" in dts(site, "secret rotate-key")
    assert arrives(site, "kept", VALUE)


def test_a_restore_without_keys_names_the_secrets_and_they_can_be_set_again(site: Site, tmp_path: Path) -> None:
    dts(site, "secret set lost --any-task", VALUE)
    backup = f"backup {tmp_path}/backup --force --data {site.server.data}"
    assert "again after a restore" not in dts(site, f"{backup} --with-keys")
    assert not json.loads(dts(site, f"restore {tmp_path}/backup --data {tmp_path}/whole --json"))["secretsWithoutKey"]
    assert "you have to set the values again after a restore" in dts(site, f"{backup} --without-keys")
    assert "lost" in dts(site, f"restore {tmp_path}/backup --data {tmp_path}/new").partition("need their key file")[2]
    # Like a directory of 0.3.0, it has data and no key file.
    with (
        ServerProcess(tmp_path / "home", tmp_path / "new") as restored,
        restored.start("--no-agent").client() as client,
    ):
        assert next(one for one in client.secrets() if one["name"] == "lost")["keyMissingOn"]
        assert client.put_secret("lost", VALUE)["anyTask"]
        assert not next(one for one in client.secrets() if one["name"] == "lost")["keyMissingOn"]


@pytest.mark.needs("root", "ip")
def test_no_value_crosses_a_network_without_tls(tmp_path: Path) -> None:
    with Network(8080) as network, Site(tmp_path) as site:
        site.server.wrapper = network.on("server")
        site.start("--listen", "0.0.0.0:8080", "--behind-proxy")
        network.add("far")

        def run(machine: str, url: str, *words: str) -> str:
            done = network.dts(machine, words, site.server.env | {"DTS_API_URL": url}, VALUE)
            return done.stdout + done.stderr

        near, plain = ("server", "http://127.0.0.1:8080"), ("far", f"http://{SERVER}:8080")
        assert "the value was not sent" in run(*plain, "secret", "set", "db")
        assert "may be used by any task" in run(*near, "secret", "set", "db", "--any-task")
        # A proxy on the agent's machine, which forwards its requests over the network as they are.
        forwarding = f"server {{ listen 127.0.0.1:8080; location / {{ proxy_pass http://{SERVER}:8080; }} }}"
        with run_nginx(tmp_path / "proxy", forwarding, network.on("far")):
            agent = site.agent("far")
            agent.wrapper = network.on("far")
            site.wait_for(
                agent.join("http://127.0.0.1:8080", re.findall(r"dts_join_[\w.-]+", run(*near, "agent", "token"))[0])
            )
            assert "a connection on the way has no TLS" in run(*near, "submit", "--wait", "--secret", "A=db", "true")
            assert "hello" in run(*near, "submit", "--wait", "echo hello")


MANAGER = """
from common.clock import SystemClock
from common.domain.tracing import caller
from common.rpc.server import RpcServer
server = RpcServer("0.0.0.0:7000", "s", "test", {"exposed": lambda _: caller.get().exposed}, SystemClock())
while True:
    server.step()
"""
CALLER = f"""
from common.domain.errors import Rejected
from common.domain.tracing import Caller, called_by
from common.rpc.connections import RpcConnection
from common.rpc.privacy import SECRET_ARGUMENT, is_on_this_machine
line = RpcConnection("{SERVER}:7000", "s", "test", 30)
print(is_on_this_machine(line.address), line.call("exposed", {{}}, 30))
with called_by(Caller(exposed=True)):
    print(line.call("exposed", {{}}, 30))
try:
    line.call("exposed", {{SECRET_ARGUMENT: {{"value": "x"}}}}, 30)
except Rejected:
    print("refused")
"""


@pytest.mark.needs("root", "ip")
def test_rpc_without_tls_is_only_private_within_a_machine() -> None:
    with Network(7000) as network:
        network.add("far")
        command = [*network.on("server"), sys.executable, "-c", MANAGER]
        with subprocess.Popen(command, preexec_fn=partial(die_with, os.getpid())) as manager:  # noqa: PLW1509
            try:
                until(lambda: network.listening("server"), within=60, what="the RPC server")
                near, far = (
                    subprocess.check_output([*network.on(one), sys.executable, "-c", CALLER], text=True).split()
                    for one in ("server", "far")
                )
            finally:
                manager.kill()
    assert (near, far) == (["True", "False", "True"], ["False", "True", "True", "refused"])
