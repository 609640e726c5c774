"""The manual's commands and its proxy, with a real `dts server` and nginx."""

import json
import re
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
import urllib3

from dts_tools.lab.ports import free_ports
from stage5_ops.hosting.server.certificates import CertificateAuthority
from tests.stage5.agents.joined.machines import run_nginx
from tests.stage5.hosting.server.running import ServerProcess
from tests.support.doc_pages import ROOT
from tests.support.live_files import files_with

pytestmark = pytest.mark.long

MANUAL = (ROOT / "docs" / "webhooks.md").read_text()


def block(language: str) -> str:
    return str(re.findall(rf"```{language}\n(.*?)```", MANUAL, re.DOTALL)[0])


@contextmanager
def proxy(home: Path, api: str) -> Iterator[tuple[str, Path]]:
    """Run the manual's nginx on loopback. Yields its address, and the CA of its certificate."""
    home.mkdir()
    authority, port = CertificateAuthority.open(home), next(free_ports())
    authority.issue(home / "certificate.pem", ["127.0.0.1"])
    server = re.sub(r"/etc/ssl/dts/\w+\.pem", f"{home}/certificate.pem", block("nginx"))
    for old, new in (("listen 443", f"listen 127.0.0.1:{port}"), ("http://127.0.0.1:8080", api)):
        assert old in server
        server = server.replace(old, new)
    with run_nginx(home, server):
        yield f"https://127.0.0.1:{port}", authority.path


@pytest.mark.needs("nginx")
def test_a_push_through_the_proxy_runs_the_example_once_and_leaks_no_secret(tmp_path: Path) -> None:
    work = tmp_path / "work"
    shutil.copytree(ROOT / "examples", work / "examples")
    with ServerProcess(tmp_path / "home") as server, server.start().client() as client:

        def shell(script: str, **variables: str) -> str:
            env = server.env | {"DTS_API_URL": server.url, "DTS_API_TOKEN": server.token} | variables
            done = subprocess.run(["sh", "-ec", script], cwd=work, env=env, capture_output=True, text=True, check=False)
            assert done.returncode == 0, done.stdout + done.stderr
            return done.stdout

        (task_id,) = re.findall(r"^ping: .*\nstarted (\S+)$", shell(block("sh")), re.MULTILINE)
        assert client.wait(task_id, 60).status == "SUCCESS"
        assert client.log(task_id) == "building 4f2a9c1 for somebody\n"

        with proxy(tmp_path / "nginx", server.url) as (url, ca), urllib3.PoolManager(ca_certs=str(ca)) as pool:
            body = json.dumps({"object_kind": "push", "ref": "refs/heads/main", "after": "0123abc"})
            send = f"dts hook send build --as gitlab --data '{body}' --api-url {url} < hook-secret.txt"
            assert shell(send, DTS_API_CA=str(ca), DTS_API_TOKEN="").startswith("started ")
            for path in ("/", "/api/v1/jobs", "/api/v1/hooks/../jobs/build/runs", "/api/v1/hooks/a%2f..%2f..%2ftasks"):
                assert "nginx" in pool.request("POST", url + path).data.decode()
            assert pool.request("POST", f"{url}/api/v1/hooks/build", body=b"{}").status == 401

        outcomes = [one["outcome"] for one in client.hook_deliveries("build")["deliveries"]]
        assert outcomes == ["refused", "started", "started", "ping"]
        server.succeeds("backup", tmp_path / "backup", "--data", server.data)
        server.succeeds("restore", tmp_path / "backup", "--data", tmp_path / "restored")
        assert server.stop() == 0
    value = (work / "hook-secret.txt").read_text().strip()
    with (
        ServerProcess(tmp_path / "new", tmp_path / "restored") as server,
        server.start("--no-agent").client() as client,
    ):
        assert client.send_hook("build", value, body.encode())["outcome"] == "repeated"
    assert files_with(value, tmp_path) == [work / "hook-secret.txt"]
