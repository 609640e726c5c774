"""`dts token` with tokens in the store."""

import json
from pathlib import Path

import pytest
from click.testing import CliRunner, Result

from common.clock import SystemClock
from dts_tools.cli.connection import Backend
from dts_tools.cli.root import root
from dts_tools.output.exit_codes import ExitCode
from stage5_ops.base.data_directory import DataDirectory
from tests.stage5.access.tokens.conftest import Managers, ask
from tests.stage5.console.conftest import ConsoleApp, ConsoleBackend


def dts(line: str, obj: object = None, **env: str) -> Result:
    return CliRunner().invoke(root, ["token", *line.split()], prog_name="dts", env=env, obj=obj)


def test_tokens_are_created_listed_and_revoked_through_the_api(api: ConsoleApp, admin: str) -> None:
    env = {"DTS_API_URL": api.serve(), "DTS_API_TOKEN": admin}
    secret = dts("new ci --role viewer --days 3", **env).stdout.strip()
    assert ask(api, secret, path="/api/v1/tasks").status_code == 200
    assert [line.split("\t")[:2] for line in dts("list", **env).stdout.splitlines()] == [
        ["admin", "admin"],
        ["ci", "viewer"],
    ]
    taken = dts("new ci --role viewer", **env)
    assert (taken.exit_code, "exists already" in taken.stderr) == (ExitCode.USAGE, True)
    refused = dts("list", **env | {"DTS_API_TOKEN": secret})
    assert (refused.exit_code, "--data" in refused.stderr) == (ExitCode.REFUSED, True)
    assert dts("revoke ci", **env).stdout == "ci\trevoked\n"
    assert [dts(f"revoke {name}", **env).exit_code for name in ("ci", "../x")] == [ExitCode.NOT_FOUND] * 2


def test_a_lost_answer_is_not_repeated_and_the_way_out_is_named(
    api: ConsoleApp, admin: str, managers: Managers
) -> None:
    managers.lose = ["create_token"] * 2
    lost = dts("new ci --role viewer", DTS_API_URL=api.serve(), DTS_API_TOKEN=admin)
    assert (lost.exit_code, lost.stdout, managers.count("create_token")) == (ExitCode.UNREACHABLE, "", 2)
    assert " ".join(lost.stderr.split()).count("revoke it, and create it again") == 1


def test_a_token_created_on_redis_works(api: ConsoleApp, backend: ConsoleBackend) -> None:
    created = dts("new me --role admin", Backend(backend.store, backend.redis, SystemClock()))
    assert ask(api, created.stdout.strip()).json["tokens"][0]["createdBy"].startswith("cli/")


def test_a_file_in_the_environment_is_used_unless_an_option_names_the_store(
    api: ConsoleApp, admin: str, tmp_path: Path
) -> None:
    url, file = api.serve(), tmp_path / "tokens"
    env = {"DTS_API_URL": url, "DTS_API_TOKEN": admin, "DTS_API_TOKENS": str(file)}
    dts("new filed --role viewer", **env)
    dts(f"new stored --role viewer --api-url {url}", **env)
    assert [line.split()[0] for line in file.read_text().splitlines()] == ["filed"]
    assert [one["name"] for one in ask(api, admin).json["tokens"]] == ["admin", "stored"]
    assert "keep one" in dts(f"list --file {file} --api-url {url}").stderr


@pytest.mark.long
def test_the_data_directory_is_enough_to_create_an_admin_token(tmp_path: Path) -> None:
    DataDirectory(tmp_path / "data").create()
    assert dts(f"new me --role admin --data {tmp_path}/data").stdout.startswith("dts_st_")
    assert json.loads(dts(f"list --json --data {tmp_path}/data").stdout)["tokens"][0]["name"] == "me"


def test_revoking_an_admin_names_the_tokens_that_it_created(api: ConsoleApp, admin: str) -> None:
    env = {"DTS_API_URL": api.serve(), "DTS_API_TOKEN": admin}
    ann = env | {"DTS_API_TOKEN": dts("add ann --role admin", **env).stdout.strip()}
    dts("add ci --role admin", **ann)
    assert dts("revoke ann", **ann).stderr.endswith("until you revoke them too: ci\n")
    assert dts("revoke ci", **env).stderr == ""
