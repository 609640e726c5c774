"""Machines for the steps of docs/deployment.md: each is a home folder, a shell and a few ports on loopback."""

import os
import re
import shlex
import sys
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from pathlib import Path

from dts_tools.lab.ports import LOOPBACK, free_ports
from tests.support.doc_pages import ROOT
from tests.support.doc_shell import Shell, commands_in

NAMES = ("server-1", "server-2", "server-3", "agent-1")
UNITS = "dts-server dts-local-agent dts-agent"
PASSWORD = "pa$$ & #word"

SYSTEMCTL = r"""
# Runs the units of `dts service install` as systemd would, but never restarts them.
case "$*" in *Version*) echo Version=0; exit ;; *daemon-reload | *enable*) exit ;; esac
for name; do :; done
unit=~/.config/systemd/user/$name.service pid=$(cat ~/"$name.pid" 2>/dev/null)
running() { [ -n "$pid" ] && grep -qs '^State:.[^Z]' "/proc/$pid/status"; }
stop() { running && kill -s "$1" -- "$2$pid"; while running; do sleep 0.05; done; rm -f ~/"$name.pid"; }
case $2 in
show) running && echo SubState=running || echo SubState=dead ;;
stop) stop TERM ;;
kill) stop KILL - ;;
start)
    host=$(hostname)
    script="set -a; $(sed -n 's/^EnvironmentFile=/. /p; s/^Environment=//p' "$unit")"
    script="$script; exec $(sed -n 's/^ExecStart=//p' "$unit")"
    # Ids default to the name of the machine.
    ids="DTS_AGENT=$host DTS_SCHEDULER=$host DTS_MANAGER=$host DTS_API=$host"
    mv ~/"$name.log" ~/"$name.earlier.log" 2>/dev/null
    echo "Started $name" >~/"$name.log"
    setsid env -i HOME="$HOME" PATH="$PATH" $ids sh -c "$script" >>~/"$name.log" 2>&1 </dev/null &
    echo $! >~/"$name.pid" ;;
esac
"""


class Site:
    """Types the commands of the page on the machines. Only addresses are replaced."""

    def __init__(self, top: Path, cleanup: ExitStack) -> None:
        ports = free_ports()
        self.homes = {name: top / name for name in NAMES}
        self.api = {name: f"{LOOPBACK}:{next(ports)}" for name in NAMES}
        self._token = ""
        """The join token that was printed last."""
        self._shells = {name: cleanup.enter_context(self._shell(name)) for name in NAMES}
        for name in NAMES:
            cleanup.callback(self.run, name, f"for unit in {UNITS}; do systemctl --user kill $unit; done")

    def run(self, machine: str, command: str) -> str:
        """Run a command that must succeed, and return its output."""
        seen, _, code = self._shells[machine].run(f"{command}\nprintf ' %s' $?", within=120).rpartition(" ")
        assert code == "0", f"{machine}$ {command}\n{seen}\n{self.logs()}"
        return seen

    def follow(self, step: int, servers: Mapping[str, str] | None = None) -> None:
        """Run each block of a step on the machines that are named in bold before it. `servers` are settings."""
        page = (ROOT / "docs" / "deployment.md").read_text()
        (text,) = re.findall(rf"^## Step {step}:.*?(?=^## )", page, flags=re.MULTILINE | re.DOTALL)
        for before, block in re.findall(r"(.*?)(^```console\n.*?^```)", text, flags=re.MULTILINE | re.DOTALL):
            machines = re.findall(r"\*\*(\w+-\d)\*\*", before)
            assert machines, f"the page doesn't say where to run {block}"
            for machine in machines:
                for typed in commands_in(block):
                    seen = self.run(machine, self._here(machine, typed.command, servers or {}))
                    assert typed.fits(seen), f"$ {typed.command}\n--- the page says\n{typed.printed}\n--- got\n{seen}"
                    self._token = next(iter(re.findall(r"dts_join_\S+", seen)), self._token)

    def logs(self) -> str:
        """Return the end of each service's log."""
        logs = [log for home in self.homes.values() for log in home.glob("*.log")]
        return "\n".join(f"--- {log}\n{log.read_text()[-1500:]}" for log in logs)

    def _here(self, machine: str, command: str, servers: Mapping[str, str]) -> str:
        for name, value in servers.items():
            command = re.sub(rf"(?m)^{name}=.*", f"{name}={value}", command)
        command = command.replace("install server --now", "install server --listen 127.0.0.1:8080 --now")
        command = command.replace("127.0.0.1:8080", self.api[machine])
        # On loopback, a server would not speak HTTPS.
        command = command.replace("0.0.0.0:8443", self.api[machine].replace(LOOPBACK, "0.0.0.0"))
        command = command.replace("dts.internal:8443", self.api["server-1"]).replace("$TOKEN", self._token)
        return re.sub(r"(server-\d)\.internal:8443", lambda found: self.api[found[1]], command)

    def _shell(self, name: str) -> Shell:
        home = self.homes[name]
        programs = home / ".local" / "bin"
        programs.mkdir(parents=True)
        # As root, dts would install a system service, on the real machine.
        as_user = "unshare --user --map-user=1000 --map-group=1000" if os.geteuid() == 0 else ""
        scripts = {
            "dts": f'exec {as_user} {shlex.quote(str(Path(sys.executable).with_name("dts")))} "$@"',
            "systemctl": SYSTEMCTL,
            "journalctl": 'cat ~/"$3.log"',
            "loginctl": "",
            "hostname": f"echo {name}${{1:+.internal}}",
            "ssh": f'cd {home.parent}/"${{1%.internal}}" && shift && HOME=$PWD exec sh -c "$*"',
        }
        for program, script in scripts.items():
            (programs / program).write_text(f"#!/bin/bash\n{script}\n")
            (programs / program).chmod(0o755)
        return Shell(home, {"HOME": str(home), "PATH": f"{programs}:{os.environ['PATH']}", "PASSWORD": PASSWORD})


@contextmanager
def site(top: Path) -> Iterator[Site]:
    """Provide the machines during the block, and kill their services afterwards."""
    with ExitStack() as cleanup:
        yield Site(top, cleanup)
