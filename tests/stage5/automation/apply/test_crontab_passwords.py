"""Passwords in a crontab are named, never printed, and become secrets with the commands that the import prints."""

import json
import shlex
import subprocess
from pathlib import Path

import pytest
from click.testing import CliRunner

from common.text.passwords import is_password
from dts_tools.cli.commands.schedule_import import import_crontab
from dts_tools.crontab.parsing import parse_crontab
from dts_tools.crontab.passwords import Passwords
from tests.stage5.agents.joined.servers import Site

pytestmark = pytest.mark.long


def test_names_and_urls_show_what_is_a_password() -> None:
    for name in ("PGPASSWORD", "MYSQL_PWD", "AWS_SECRET_ACCESS_KEY", "api_token", "DB_PASS", "SSHPASS", "API_KEY"):
        assert is_password(name, "hunter2"), name
    for name in ("PATH", "PWD", "PGPASSFILE", "RESTIC_PASSWORD_FILE", "AWS_ACCESS_KEY_ID", "BYPASS", "MAX_TOKENS"):
        assert not is_password(name, "hunter2"), name
    assert is_password("DB", "redis://:hunter2@db")
    assert is_password("DSN", "host=db password=hunter2")
    assert not is_password("DB", "postgres://app@db:5432/app")
    for command in ("mysql -p shop", 'mysql -p"$PW"', "mysql x; mkdir -pv a", "curl -u me:$PW", "sshpass -e ssh -p 22"):
        assert not is_password("COMMAND", command), command


@pytest.mark.parametrize(
    "word",
    [
        "https://u:hunter2@h/x",
        "'https://u:hunter2@h/x'",
        '"u://u:hunter2@h"',
        "--password=hunter2",
        "mysqldump -u root -phunter2 shop",
        "mysql -p'hunter2'",
        "sshpass -p hunter2 ssh",
        "redis-cli -a hunter2",
        "curl -su 'me:hunter2' h",
        'curl -H "Authorization: Bearer hunter2"',
        "mongodump --password hunter2",
    ],
)
def test_a_command_does_the_same_with_a_secret_in_place_of_its_password(word: str) -> None:
    (entry,) = entries = parse_crontab(f"@daily echo 'a b' {word}", "UTC", system=False)
    passwords = Passwords(entries, "")
    assert entry.schedule

    task = passwords.as_secrets(entry.schedule, [one.variable for one in passwords.found]).document()["task"]

    printed = subprocess.check_output(
        ["/bin/sh", "-c", task["content"]], env=dict.fromkeys(task["secrets"], "hunter2") | {"HOME": "/"}, text=True
    )
    assert "hunter2" not in json.dumps(task)
    assert printed == f"a b {' '.join(shlex.split(word))}\n"


@pytest.mark.parametrize("text", ["PGPASSWORD=hunter2\n@daily dump\n", "@daily PGPASSWORD=hunter2 dump\n"])
def test_a_dry_run_prints_a_password_only_if_it_is_declared_harmless(text: str) -> None:
    refused = CliRunner().invoke(import_crontab, ["-", "--user", "--dry-run"], input=text)
    assert (refused.exit_code, refused.stdout) == (2, "")
    assert "--not-secret VARIABLE" in refused.stderr
    assert "hunter2" not in refused.stderr

    shown = CliRunner().invoke(import_crontab, ["-", "--user", "--dry-run", "--not-secret", "PGPASSWORD"], input=text)
    assert (shown.exit_code, "hunter2" in shown.stdout) == (0, True)


@pytest.mark.parametrize("times", ["0 3 * *", "0 3 *", "0"])
def test_a_line_with_too_few_times_does_not_print_its_password(times: str) -> None:
    shown = CliRunner().invoke(
        import_crontab, ["-", "--user", "--dry-run"], input=f"{times} PGPASSWORD=hunter2 a b c d\n"
    )
    assert f"it has only {len(times.split())} time field" in shown.output
    assert "hunter2" not in shown.output


def test_a_line_that_fills_json_from_a_variable_is_imported() -> None:
    line = """@daily curl -d '{"sort_key": "a", "token": "'"$(cat token)"'"}' https://example.com\n"""
    assert CliRunner().invoke(import_crontab, ["-", "--user", "--dry-run"], input=line).exit_code == 0


def test_the_printed_commands_turn_passwords_into_secrets(own_site: Site, tmp_path: Path) -> None:
    crontab = tmp_path / "my crontab"
    crontab.write_text(
        "PGPASSWORD=hunter2a\n@daily dump\nPGPASSWORD=hunter2b\n@hourly curl https://u:hunter2c@example.com\n"
    )
    imported = own_site.server.succeeds("schedule", "import", crontab, "--user", "--source", "db1", code=2)
    assert "hunter2" not in imported
    assert own_site.request("GET", "/api/v1/schedules").json()["schedules"] == []

    commands = [line for line in imported.splitlines() if line.startswith("  dts ")]
    assert len(commands) == 5
    for command in commands:
        subprocess.run(["/bin/sh", "-c", command], input=b"a value", env=own_site.server.env, cwd=tmp_path, check=True)

    listed = own_site.request("GET", "/api/v1/schedules")
    assert b"hunter2" not in listed.data
    jobs = [own_site.request("GET", f"/api/v1/jobs/{one['job']}").json() for one in listed.json()["schedules"]]
    assert "hunter2" not in str(jobs)
    secrets = [job["task"]["secrets"]["PGPASSWORD"] for job in jobs]
    assert secrets == ["db1-pgpassword.2", "db1-pgpassword"]


def test_the_advice_for_a_piped_crontab_does_not_wait_for_input() -> None:
    shown = CliRunner().invoke(import_crontab, ["-", "--user", "--dry-run"], input="PGPASSWORD=hunter2\n@daily dump\n")
    assert "save this crontab as crontab.txt" in shown.stderr
    assert "dts schedule import crontab.txt --user" in shown.stderr
