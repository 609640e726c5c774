"""With the settings and certificates of each supplied setup, a secret gets from a client to a task.

Each role has its own network namespace, because on loopback any settings would work.
"""

import json
import os
import re
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from dts_tools.lab.until import until
from stage5_ops.access.secrets.key_file import add_keys, new_key
from tests.conftest import OwnRedis
from tests.stage5.agents.joined.machines import Network
from tests.stage5.deployment_files import DEPLOY, documents, variables
from tests.stage5.roles import roles

pytestmark = [pytest.mark.long, pytest.mark.needs("root", "ip", "openssl", "curl")]

ADDRESSES = {"manager": "192.0.2.2", "api": "192.0.2.3", "agent": "192.0.2.4"}
RoleSettings = dict[str, dict[str, str]]


def shell(script: str, folder: Path, **environ: str) -> None:
    subprocess.run(["sh", "-ec", script], cwd=folder, env=os.environ | environ, check=True)


def compose(_folder: Path) -> tuple[RoleSettings, str]:
    services = documents(DEPLOY / "compose.yaml")[0]["services"]
    settings = {}
    for role in ADDRESSES:
        networks = services[f"{role}-1"]["environment"]["DTS_PRIVATE_NETWORKS"]
        settings[role] = {"DTS_PRIVATE_NETWORKS": re.sub(r"\$\{SUBNET.*?\}", "192.0.2", networks)}
    return settings, "http://127.0.0.1:8080"


def systemd(folder: Path) -> tuple[RoleSettings, str]:
    manual = (DEPLOY / "systemd/README.md").read_text()
    create_ca, issue = re.findall(r"^openssl req .*", manual, re.MULTILINE)
    shell(create_ca, folder)
    example = variables(DEPLOY / "systemd/dts.env.example")
    files = {name: path for name, path in example.items() if path and name.startswith(("DTS_RPC_", "DTS_API_"))}
    settings = {}
    for role, address in ADDRESSES.items():
        # These machines have no names.
        shell(issue.replace("DNS:", "IP:"), folder, HOST=address)
        shell(f"mkdir {role}; cp ca.crt machine.* {role}", folder)
        settings[role] = {name: path.replace("/etc/dts", str(folder / role)) for name, path in files.items()}
    return settings, f"https://{ADDRESSES['api']}:8080"


def kubernetes(folder: Path) -> tuple[RoleSettings, str]:
    header = (DEPLOY / "kubernetes/kustomization.yaml").read_text().replace("\\\n#", "")
    shell("\n".join(re.findall(r"^#   ((?:openssl|echo) .*)", header, re.MULTILINE)), folder)
    for name, certificate, key in re.findall(r"secret tls (\S+) --cert=(\S+) --key=(\S+)", header):
        shell(f"mkdir {name}; cp {certificate} {name}/tls.crt; cp {key} {name}/tls.key", folder)
    for name, file in re.findall(r"secret generic (\S+) --from-file=(\S+\.crt)", header):
        shell(f"mkdir {name}; cp {file} {name}", folder)
    (folder / "empty").mkdir()

    def mounted(text: str, container: dict[str, Any], pod: dict[str, Any]) -> str:
        sources = {volume["name"]: volume.get("secret", {}).get("secretName", "empty") for volume in pod["volumes"]}
        for mount in container["volumeMounts"]:
            text = text.replace(mount["mountPath"], str(folder / sources[mount["name"]]))
        return text

    [patch] = documents(folder / "kustomization.yaml")[0]["patches"]
    parts = documents(DEPLOY / "kubernetes" / patch["path"])
    settings = {}
    for pod in (part["spec"]["template"]["spec"] for part in parts if part["kind"] != "Service"):
        [container] = pod["containers"]
        role = container["name"]
        for init in pod.get("initContainers", []):
            shell(mounted(init["args"][0], init, pod), folder, POD_IP=ADDRESSES[role])
        settings[role] = {entry["name"]: mounted(entry["value"], container, pod) for entry in container["env"]}
    return settings, "https://dts-api.dts.svc:8080"


@pytest.mark.parametrize("prepare", [compose, systemd, kubernetes])
def test_a_secret_reaches_a_task(
    prepare: Callable[[Path], tuple[RoleSettings, str]], own_redis: OwnRedis, tmp_path: Path
) -> None:
    settings, url = prepare(tmp_path)
    add_keys(tmp_path / "keys", lambda found: [new_key(found)])
    settings["manager"] |= {"DTS_RPC_LISTEN": f"{ADDRESSES['manager']}:7000", "DTS_SECRET_KEYS": f"{tmp_path}/keys"}
    settings["api"] |= {"DTS_API_LISTEN": "0.0.0.0:8080", "DTS_API_TOKENS": f"{tmp_path}/tokens"}
    own_redis("--unixsocket", f"{tmp_path}/redis")
    shared = {"DTS_REDIS_URL": f"unix://{tmp_path}/redis", "DTS_RPC_SECRET": "shared"}
    with Network(0) as network, roles(tmp_path, shared) as running:
        token = running.dts("token", "add", "admin", "--role", "admin", "--file", "tokens").stdout.strip()
        running.start("scheduler-1")
        for role in ADDRESSES:
            network.add(role)
            running.start(f"{role}-1", settings=settings[role] | network.variables(role), logs="")
        network.add("client")

        def ask(path: str, *options: str) -> str:
            curl = ["curl", "-s", "--noproxy", "*", "--cacert", "ca.crt", "--connect-to", f"::{ADDRESSES['api']}:"]
            command = [*network.on("client"), *curl, "--oauth2-bearer", token, *options, url + path]
            return subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False).stdout

        until(lambda: ask("/readyz", "--fail"), within=90, every=0.5, what="the API")
        stored = ask("/api/v1/secrets/db", "-X", "PUT", "--json", '{"value": "a password", "anyTask": true}')
        assert json.loads(stored).get("name") == "db", stored
        task = {"taskId": "t", "content": 'test "$DB" = "a password"', "secrets": {"DB": "db"}}
        ask("/api/v1/tasks", "--json", json.dumps(task))
        until(lambda: re.search("SUCCESS|FAILED", ask("/api/v1/tasks/t")), within=90, every=0.5, what="the task's end")
        ended = ask("/api/v1/tasks/t")
        assert json.loads(ended)["status"] == "SUCCESS", ended
