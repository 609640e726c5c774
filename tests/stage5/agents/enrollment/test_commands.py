"""`dts agent token` and the commands that revoke, with a real server."""

import json
import shlex
from pathlib import Path

import pytest
from click.testing import CliRunner

from common.process.tokens import hash_secret
from dts_tools.cli.commands.agents import agent
from stage5_ops.agents.enrollment.join_command import choose_url
from stage5_ops.agents.enrollment.token_format import JoinToken
from tests.stage5.agents.joined.servers import Site

pytestmark = pytest.mark.long

PUBLIC = "https://dts.example.com"


def join(site: Site, token: str, name: str) -> int:
    body = {"token": token, "agent": name, "credentialHash": hash_secret(name)}
    return site.request("POST", "/agent/v1/join", body).status


@pytest.mark.parametrize(
    ("used", "announced", "chosen"),
    [
        (PUBLIC, "https://inner:8443", PUBLIC),
        ("https://127.0.0.1:8443", PUBLIC, PUBLIC),
        (f"http://[::1]:80,{PUBLIC}/", "", PUBLIC),
        (f"{PUBLIC}, https://b:8443/", "https://inner:8443", f"{PUBLIC},https://b:8443"),
        ("", "http://127.0.0.1:8080", "http://127.0.0.1:8080"),
    ],
)
def test_the_command_names_an_address_that_other_machines_can_use(used: str, announced: str, chosen: str) -> None:
    assert choose_url(used, announced) == chosen


@pytest.mark.parametrize(
    "options", ["--label dts.agent=a", "--label a:b=c", "--uses 0", "--expires nan", "--url dts", "--uses 2 --reuse a"]
)
def test_a_wrong_option_is_named(options: str) -> None:
    result = CliRunner().invoke(agent, ["token", *options.split()])
    message = result.output.partition("Invalid value")[2]
    assert (result.exit_code, options.partition(" ")[0] in message) == (2, True)


def test_an_admin_prints_the_command_and_revokes_token_and_agent(site: Site) -> None:
    made = site.dts("agent", "token", "--label", "role=db", "--uses", "2")
    *words, token = shlex.split(made.stdout)
    assert (words, "--listen 0.0.0.0:8443" in made.stderr) == (["dts", "agent", "join", site.url], True)
    assert join(site, token, "db1") == 200
    token_id = JoinToken.parse(token).digest[:12]
    assert f"{token_id}\tvalid\t1/2" in site.dts("agent", "tokens").stdout
    assert site.dts("agent", "revoke-token", token).stdout == f"{token_id}\trevoked\n"
    assert join(site, token, "db2") == 403
    assert [site.dts("agent", "revoke", name).returncode for name in ("db1", "db2")] == [0, 3]


def test_a_restored_server_knows_its_agents_and_who_was_revoked(site: Site, tmp_path: Path) -> None:
    made = json.loads(site.dts("agent", "token", "--data", site.server.data, "--uses", "3", "--json").stdout)
    assert (made["url"], [join(site, made["token"], name) for name in ("kept", "stolen")]) == (site.url, [200, 200])
    assert site.dts("agent", "revoke", "stolen", "--data", site.server.data).returncode == 0
    assert site.dts("backup", tmp_path / "backup", "--data", site.server.data).returncode == 0
    with Site(tmp_path / "restored") as restored:
        assert restored.dts("restore", tmp_path / "backup", "--data", restored.server.data).returncode == 0
        restored.start()
        assert [join(restored, made["token"], name) for name in ("kept", "stolen", "third")] == [200, 403, 200]
