"""`dts service` writes units that systemd accepts, and never deletes data.

`systemctl` is a script here, because a test must not change the services of the machine.
"""

import json
import os
import pwd
import re
import subprocess
import sys
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from click.testing import CliRunner, Result

import stage5_ops
from common.domain.errors import BadSetting
from dts_tools.cli.root import root
from stage5_ops.base.data_directory import DataDirectory
from stage5_ops.hosting.server.commands import server
from stage5_ops.hosting.systemd import account, installation, systemctl
from stage5_ops.hosting.systemd.commands import install_server
from stage5_ops.hosting.systemd.scope import Scope
from stage5_ops.hosting.systemd.units import Unit
from tests.stage5.deployment_files import unit as lines_of

SYSTEMCTL = """#!/bin/sh
[ -e ~/no-bus ] && { echo 'Failed to connect to bus: No medium found' >&2; exit 1; }
case "$*" in
*Version*) echo Version=252 ;;
*SubState*) cat ~/state ;;
*" start "*) echo "$*" >>~/calls; grep -q running ~/state ;;
*" stop "*) echo "$*" >>~/calls; while [ -e ~/task ]; do sleep 0.02; done ;;
*) echo "$*" >>~/calls ;;
esac
"""
NOBODY = pwd.getpwnam("nobody")


def dts(*arguments: str | Path) -> Result:
    return CliRunner().invoke(root, ["service", *map(str, arguments)], prog_name="dts")


@pytest.fixture
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The home of a user without root."""
    programs = {"systemctl": SYSTEMCTL, "loginctl": "echo Linger=no", "journalctl": "cat ~/log"}
    for name, text in programs.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{text}")
        (tmp_path / name).chmod(0o755)
    (tmp_path / "log").write_text("INFO dts.server ready: the console is at …")
    (tmp_path / "state").write_text("MainPID=7\nSubState=running\n")
    for name in [name for name in os.environ if name.startswith(("XDG_", "DTS_"))]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    monkeypatch.setattr(systemctl, "WATCH_SECONDS", 0)
    return tmp_path


@pytest.fixture
def server_unit(home: Path) -> Path:
    return home / ".config/systemd/user/dts-server.service"


@pytest.fixture
def system_unit() -> Iterator[Callable[..., Unit]]:
    """Makes a system service of the account nobody, in a folder that all users can enter."""
    with TemporaryDirectory() as name:
        top = Path(name)
        top.chmod(0o755)
        scope = Scope(top / "units", top / "etc", top, "nobody")
        yield lambda program="/bin/true": Unit(scope, "server", (program,), top / "data", top / "etc/server.env")


@pytest.mark.needs("systemd-analyze")
@pytest.mark.parametrize(
    ("user", "role", "options", "account"),
    [
        (0, "server", ["--no-agent"], "dts"),
        (0, "agent", [], "root"),
        (1000, "server", [], None),
        (1000, "agent", [], None),
    ],
)
def test_systemd_accepts_each_unit(
    user: int, role: str, options: list[str], account: str | None, home: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(os, "geteuid", lambda: user)
    path = home / f"dts-{role}.service"
    path.write_text(dts("install", role, "--print", *options).stdout)
    verified = subprocess.run(["systemd-analyze", "verify", path], check=False, capture_output=True, text=True)
    assert (verified.returncode, verified.stderr) == (0, "")
    lines = dict(lines_of(path))
    assert lines.get("User") == account
    assert lines.get("StateDirectory") == (None if user else f"dts-{role}")
    assert lines["WantedBy"] == ("default.target" if user else "multi-user.target")
    assert not (home / ".config").exists()


@pytest.mark.usefixtures("home")
def test_root_gets_no_unit_that_runs_tasks_as_the_servers_account(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    printed = dts("install", "server", "--print")
    server, agent = re.findall(r"^ExecStart=(.*)\n(?:.*\n)*?User=(.*)", printed.stdout, re.MULTILINE)
    assert (server[0].endswith(" --separate-agent"), server[1]) == (True, "dts")
    assert (" server agent " in agent[0], agent[1]) == (True, "root")
    assert "two units" in printed.stderr

    refused = dts("install", "server", "--print", "--no-separate-agent")
    assert (refused.exit_code, refused.stdout, "the server's account dts" in refused.stderr) == (2, "", True)


@pytest.mark.long
def test_a_user_gets_a_running_service_and_learns_about_lingering(home: Path, server_unit: Path) -> None:
    done = dts("install", "server", "--now", "--json")
    assert json.loads(done.stdout)["unit"] == str(server_unit)
    calls = (home / "calls").read_text().splitlines()
    starts = [f"--user {verb} dts-{role}" for role in ("server", "local-agent") for verb in ("enable", "stop", "start")]
    assert calls == ["--user daemon-reload"] * 2 + starts
    assert "not ready" not in done.stderr
    assert "loginctl enable-linger" in done.stderr
    assert (home / ".config/dts/server.env").stat().st_mode & 0o777 == 0o600


@pytest.mark.long
def test_the_servers_settings_file_names_each_unit_that_reads_it(home: Path) -> None:
    dts("install", "server")
    settings = home / ".config/dts/server.env"
    readers = [unit.stem for unit in home.rglob("*.service") if str(settings) in unit.read_text()]
    assert len(readers) == 2
    assert sorted(re.findall(r"systemctl --user restart (\S+)", settings.read_text())) == sorted(readers)


@pytest.mark.needs("systemd-analyze")
@pytest.mark.parametrize("user", [0, 1000])
def test_systemd_accepts_the_units_of_joined_agents(user: int, home: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "geteuid", lambda: user)
    both = dts("install", "server", "--print", "--separate-agent").stdout
    texts = dict(re.findall(r"^# /.*/(dts-.*)\n((?:.*\n)*?WantedBy.*\n)", both, re.MULTILINE))
    texts["dts-agent.service"] = dts("install", "agent", "https://dts.example", "a-secret", "--print").stdout
    for name, text in texts.items():
        (home / name).write_text(text)
    verified = subprocess.run(["systemd-analyze", "verify", *texts], cwd=home, check=False, capture_output=True)
    assert (verified.returncode, verified.stderr) == (0, b"")
    users = [dict(lines_of(home / name)).get("User") for name in texts]
    assert users == ([None] * 3 if user else ["dts", "root", "root"])
    assert "a-secret" not in texts["dts-agent.service"]
    assert ["After=dts-server.service" in text for text in texts.values()] == [False, True, True]


@pytest.mark.long
def test_each_unit_waits_for_its_main_process_and_logs_crashes_as_errors(home: Path) -> None:
    dts("install", "server")
    dts("install", "agent")
    paths = [*home.rglob("*.service"), *Path(stage5_ops.__path__[0]).glob("deploy/systemd/*.service")]
    units = [dict(lines_of(path)) for path in paths]
    found = [(unit["Type"], unit.get("NotifyAccess"), unit["SyslogLevel"]) for unit in units]
    assert found == [("notify", None, "err")] * 7


@pytest.mark.long
def test_the_unit_of_the_local_agent_goes_with_no_agent_and_with_the_server(home: Path, server_unit: Path) -> None:
    agent_unit = server_unit.with_name("dts-local-agent.service")
    for removing in (("install", "server", "--no-agent"), ("uninstall", "server")):
        assert json.loads(dts("install", "server", "--json").stdout)["agentUnit"] == str(agent_unit)
        assert agent_unit.exists()
        assert dts(*removing).exit_code == 0
        assert not agent_unit.exists()
    assert (home / "calls").read_text().count("disable dts-local-agent.service") == 2


@pytest.mark.long
def test_a_failed_join_installs_nothing(server_unit: Path) -> None:
    assert "both the URL and the TOKEN" in dts("install", "agent", "https://dts.example").stderr
    assert dts("install", "agent", "http://127.0.0.1:1", "not a token").exit_code == 2
    assert not server_unit.parent.exists()


@pytest.mark.long
def test_options_are_passed_on_with_absolute_paths(home: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    path = str(Path(sys.executable).with_name("dts"))
    program = path if re.fullmatch(r"[\w@+=:,./-]+", path) else f'"{path}"'
    monkeypatch.chdir(home)
    Path("a.pem").touch()
    options = ["--listen", "[::1]:8443", "--certificate", "a.pem", "--key", "a.pem", "--no-agent"]
    text = dts("install", "server", "--print", "--data", '100% "$mine"', *options).stdout
    assert (
        f'ExecStart={program} server --data "{home}/100%% \\"$$mine\\"" '
        f"--listen [::1]:8443 --certificate {home}/a.pem --key {home}/a.pem --no-agent\n"
    ) in text


@pytest.mark.long
def test_every_option_of_the_server_can_be_passed_on() -> None:
    assert {one.opts[0] for one in server.params} <= {one.opts[0] for one in install_server.params}


@pytest.mark.long
@pytest.mark.parametrize(
    ("options", "message"),
    [
        (["--data", "/tmp/a\nUser=root"], "control character"),
        (["--listen", "nonsense"], "nonsense"),
        (["--key", __file__], "give both"),
        (["--env-file", "/missing.env"], "does not exist"),
        (["--print", "--now"], "can't be used with --now"),
    ],
)
def test_bad_options_write_no_unit(options: list[str], message: str, server_unit: Path) -> None:
    done = dts("install", "server", *options)
    assert (done.exit_code, message in done.stderr) == (2, True), done.output
    assert not server_unit.exists()


@pytest.mark.parametrize(("mode", "text", "message"), [(0o644, "", "chmod 600"), (0o600, "export A=b", "NAME=value")])
def test_an_unusable_environment_file_is_refused(mode: int, text: str, message: str, home: Path) -> None:
    (home / "own.env").write_text(text)
    (home / "own.env").chmod(mode)
    assert message in dts("install", "agent", "--env-file", home / "own.env").stderr


@pytest.mark.long
def test_settings_of_the_shell_are_named_but_not_copied(server_unit: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("DTS_REDIS_PASSWORD", "very-secret")
    done = dts("install", "server")
    assert "doesn't get DTS_REDIS_PASSWORD" in done.stderr
    assert "very-secret" not in done.output + server_unit.read_text()


@pytest.mark.long
def test_an_agent_starts_only_when_it_has_its_settings(home: Path) -> None:
    assert "needs DTS_REDIS_URL and DTS_RPC_SECRET" in dts("install", "agent", "--now").stderr
    (home / ".config/dts/agent.env").write_text("DTS_REDIS_URL=redis://127.0.0.1:1\nDTS_RPC_SECRET_FILE=/secret\n")
    assert dts("install", "agent", "--now").exit_code == 0


@pytest.mark.long
def test_a_second_installation_does_not_forget_the_data_directory(home: Path, server_unit: Path) -> None:
    dts("install", "server", "--data", home / "mine")
    done = dts("install", "server", "--no-agent")
    assert (done.exit_code, "would start empty" in done.stderr) == (4, True)
    assert dts("install", "server", "--no-agent", "--data", home / "mine").exit_code == 0
    assert "--no-agent" in server_unit.read_text()


@pytest.mark.long
def test_a_unit_of_somebody_else_is_neither_replaced_nor_removed(server_unit: Path) -> None:
    server_unit.parent.mkdir(parents=True)
    server_unit.write_text("[Service]\n")
    assert [dts(verb, "server").exit_code for verb in ("install", "uninstall")] == [4, 4]
    assert server_unit.read_text() == "[Service]\n"


@pytest.mark.long
def test_a_service_that_ends_at_once_is_stopped_and_its_log_is_shown(home: Path) -> None:
    (home / "state").write_text("MainPID=0\nSubState=auto-restart\n")
    (home / "log").write_text("port 8080 is taken")
    done = dts("install", "server", "--now")
    assert (done.exit_code, "port 8080 is taken" in done.stderr) == (2, True)
    assert (home / "calls").read_text().endswith("--user stop dts-server\n")


@pytest.mark.long
def test_a_service_that_waits_for_its_servers_keeps_running_and_its_log_is_shown(home: Path) -> None:
    (home / "log").write_text("WARNING wrong user or password")
    done = dts("install", "server", "--now")
    assert (done.exit_code, "not ready yet" in done.stderr, "wrong user or password" in done.stderr) == (0, True, True)


@pytest.mark.long
def test_a_slow_server_is_waited_for_until_it_is_ready(home: Path) -> None:
    lines = ("Started dts-server", "INFO dts.api ready: serves", "INFO dts.server ready: the console is at …")
    (home / "log").write_text("\n".join(lines) + "\n")
    # Each call shows one more line.
    (home / "journalctl").write_text('#!/bin/sh\necho >>~/asked; head -n "$(wc -l <~/asked)" ~/log')
    done = dts("install", "server", "--no-agent", "--now")
    assert (done.exit_code, "dts-server is running. " in done.stderr) == (0, True)
    assert (home / "asked").read_text() == "\n" * len(lines)


@pytest.mark.long
def test_without_a_session_the_unit_is_written_and_the_error_says_how_to_get_one(home: Path, server_unit: Path) -> None:
    (home / "no-bus").touch()
    done = dts("install", "server", "--now")
    assert (done.exit_code, "XDG_RUNTIME_DIR" in done.stderr) == (5, True)
    assert dts("uninstall", "server").exit_code == 2
    assert server_unit.exists()


@pytest.mark.long
@pytest.mark.parametrize(
    "command", [("install", "server", "--now"), ("uninstall", "server")], ids=lambda words: words[0]
)
def test_a_stop_that_waits_names_its_tasks_and_the_way_to_end_them(
    home: Path, server_unit: Path, monkeypatch: pytest.MonkeyPatch, command: tuple[str, ...]
) -> None:
    dts("install", "server")
    assert "TimeoutStopSec=infinity" in server_unit.with_name("dts-local-agent.service").read_text()
    (home / "task").touch()
    (home / "log").write_text("INFO dts.agent stopping: waiting for 1 running tasks: export\nready: the console")
    # The task ends once its name has been read.
    (home / "journalctl").write_text("#!/bin/sh\ncat ~/log; rm -f ~/task")
    monkeypatch.setattr(systemctl, "EXPLAIN_STOP_AFTER", 0.1)
    done = dts(*command)
    assert done.exit_code == 0
    assert "1 running tasks: export" in done.stderr
    assert "systemctl --user kill --kill-who=main dts-" in done.stderr


@pytest.mark.long
def test_uninstalling_keeps_data_and_settings(home: Path, server_unit: Path) -> None:
    (home / "data").mkdir()
    (home / "data/admin-token").touch()
    dts("install", "server", "--data", home / "data")
    assert dts("uninstall", "server").exit_code == 0
    assert "--user disable dts-server.service" in (home / "calls").read_text()
    assert not server_unit.exists()
    assert (home / "data/admin-token").exists()
    assert (home / ".config/dts/server.env").exists()
    assert dts("uninstall", "server").exit_code == 3


@pytest.mark.needs("root")
def test_a_new_data_directory_belongs_to_the_account_and_another_is_not_taken(system_unit: Callable[..., Unit]) -> None:
    unit = system_unit()
    installation.install(unit)
    assert (unit.data.stat().st_uid, unit.data.stat().st_mode & 0o777) == (NOBODY.pw_uid, 0o700)
    os.chown(unit.data, 0, 0)
    with pytest.raises(BadSetting, match="chown -R nobody:"):
        installation.install(unit)


@pytest.mark.needs("root")
def test_an_installation_that_the_server_could_change_is_refused(
    system_unit: Callable[..., Unit], monkeypatch: pytest.MonkeyPatch
) -> None:
    unit = system_unit()
    installation.install(unit)
    monkeypatch.setattr("sys.prefix", str(unit.data))
    with pytest.raises(BadSetting, match="That account could become root"):
        installation.install(unit)


@pytest.mark.needs("root")
def test_files_that_only_root_can_use_are_refused(system_unit: Callable[..., Unit], tmp_path: Path) -> None:
    private = tmp_path / "private"
    private.write_text("#!/bin/sh\n")
    private.chmod(0o700)
    with pytest.raises(BadSetting, match="venv /opt/dts"):
        installation.install(system_unit(str(private)))
    with pytest.raises(BadSetting, match=f"can't read {private}"):
        installation.install(system_unit(), [private])
    assert not system_unit().scope.units.exists()


@pytest.mark.long
def test_a_system_service_never_runs_as_root() -> None:
    with pytest.raises(BadSetting, match="tasks would run as root"):
        account.ensure_account("root")


@pytest.mark.long
@pytest.mark.parametrize(("role", "count"), [("server", 2), ("agent", 1)])
def test_untrusted_is_in_each_unit_until_it_is_given_again(role: str, count: int, server_unit: Path) -> None:
    for options, value in ((["--untrusted", "sandbox"], "sandbox"), ([], "sandbox"), (["--untrusted", "run"], "run")):
        assert dts("install", role, *options).exit_code == 0
        lines = [line for path in server_unit.parent.iterdir() for line in lines_of(path) if "UNTRUSTED" in line[1]]
        assert lines == [("Environment", f"DTS_UNTRUSTED={value}")] * count


def test_untrusted_is_refused_where_it_would_have_no_effect(home: Path) -> None:
    assert "no tasks run here" in dts("install", "server", "--no-agent", "--untrusted", "refuse").stderr
    dts("install", "server")
    (home / ".config/dts/server.env").write_text("DTS_UNTRUSTED=run\n")
    refused = dts("install", "server", "--untrusted", "refuse")
    assert refused.exit_code == 2
    assert "would override --untrusted" in refused.stderr


@pytest.mark.long
def test_services_that_run_tasks_allow_setgid_programs(system_unit: Callable[..., Unit]) -> None:
    server = system_unit()
    for unit in (
        replace(server, role="local-agent"),
        replace(server, role="agent"),
        replace(server, role="agent", joined=True),
    ):
        assert "NoNewPrivileges" not in unit.text()
    assert "NoNewPrivileges=yes" in server.text()


@pytest.mark.long
def test_a_member_keeps_its_options_and_gains_no_agent(home: Path, server_unit: Path) -> None:
    certificate = home / 'a "$1" 100%.pem'
    certificate.touch()
    first = ("--listen", "0.0.0.0:8443", "--name", "dts.internal", "--certificate", certificate, "--key", certificate)
    assert dts("install", "server", *first).exit_code == 0
    assert "If its machine dies" in dts("install", "server", "--private-address", "127.0.0.1").stderr
    assert "dts server token" in dts("install", "server", "--no-agent", "--now").stderr
    text = server_unit.read_text()
    assert all(words in text for words in ("0.0.0.0:8443", "127.0.0.1:7379", "dts.internal --no-agent", "$$1"))
    assert "agentUnit" not in json.loads(dts("install", "server", "--json").stdout)
    assert server_unit.read_text() == text
    assert "agentUnit" in dts("install", "server", "--separate-agent", "--listen", "0.0.0.0:9443", "--json").stdout
    assert ":9443 --private-address 127.0.0.1:7379 --name dts.internal --separate-agent\n" in server_unit.read_text()


@pytest.mark.long
def test_the_directory_decides_whether_a_server_is_a_member(home: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "geteuid", os.getuid)
    monkeypatch.setattr("stage5_ops.hosting.systemd.scope.current_scope", lambda: Scope(home, home, home))
    directory, unit = DataDirectory(home / "data"), home / "dts-server.service"
    install = ("install", "server", "--data", str(directory.path))
    directory.create()
    directory.update(private_address="127.0.0.1:7379", peers=["127.0.0.1:7479"], listen="0.0.0.0:8443")
    assert dts(*install).exit_code == 0
    assert "know this one as" in dts(*install, "--private-address", "127.0.0.1:7579").stderr
    assert "--listen 0.0.0.0:8443 --private-address 127.0.0.1:7379 --no-agent\n" in unit.read_text()
    directory.update(private_address="", peers=[])
    assert dts(*install).exit_code == 0
    assert "--private-address" not in unit.read_text()


@pytest.mark.long
@pytest.mark.usefixtures("home")
def test_a_second_installation_names_the_options_that_it_drops() -> None:
    first = ("install", "server", "--listen", "127.0.0.1:8443", "--name", "dts.internal", "--no-agent")
    assert "loses" not in dts(*first).stderr + dts(*first).stderr
    assert "with: --name dts.internal --no-agent\n" in dts("install", "server", "--listen", "127.0.0.1:9443").stderr
    assert "loses" not in dts(*first).stderr + dts(*first[:-1], "--separate-agent").stderr
