"""No file vanishes under a successful run in a sandbox that the task has not asked for."""

from pathlib import Path

import pytest

from common.domain.status import Status
from tests.stage5.agents.sandbox.conftest import SandboxAgent

pytestmark = [pytest.mark.long, pytest.mark.needs("root", "bwrap")]

CAUSE = "ran in a sandbox, because no admin wrote it"


@pytest.mark.parametrize(
    ("script", "path"),
    [
        ("#!/bin/sh\ncd /home/u/backups\ndate >> f", "/home/u/backups"),
        ("#!/bin/sh\ndate >> /home/u/backups/abs\necho done", "/home/u/backups/abs"),
        ("tar czf /var/backups/x /etc/hosts; echo done", "/var/backups/x"),
        ("exec 2>/dev/null; mkdir -p ~/backups; echo x > ~/backups/a; echo done", "~/backups"),
        ("rm -f ~/backups/old*.sql", "~/backups/old*.sql"),
        ('for file in "$HOME"/inbox/*.csv; do :; done', "$HOME/inbox/*.csv"),
        ("ls /tmp/../var/backups || true", "/tmp/../var/backups"),
    ],
)
def test_a_task_that_names_a_place_of_the_machine_does_not_start(agent: SandboxAgent, script: str, path: str) -> None:
    result, output = agent.run(f"{script}\necho started")
    assert (result.status, result.retryable, output) == (Status.FAILED, False, "")
    assert all(part in result.error for part in (f"it names {path},", "an admin store", "`sandbox: true`"))


def test_places_that_are_shown_or_not_on_the_machine_are_no_obstacle(tmp_path: Path) -> None:
    script = "echo /bin/ls /usr/none /dev/null /proc/1 /var/tmp /api/v1 /var/log/app.log"
    with SandboxAgent(tmp_path, sandbox_show=("/var/log",)) as agent:
        assert agent.output(script) == script.removeprefix("echo ")
        assert agent.output("echo /home/u", sandbox=True) == "/home/u"


@pytest.mark.parametrize("folder", ["~/.backups", "/opt/x", "$(echo ~)/backups"])
def test_a_script_stops_at_a_write_to_the_machine(agent: SandboxAgent, folder: str) -> None:
    for prepare in ("true", f"mkdir -p {folder}"):
        result, output = agent.run(f"{prepare}\necho rows > {folder}/dump\necho deleting the rows")
        assert (result.status, CAUSE in result.error, "deleting" in output) == (Status.FAILED, True, False)


@pytest.mark.parametrize(
    "lines", ["cd; mkdir -p backups", "cd $(echo ~)/backups", "date > $(echo ~)/backups/a", "date > /opt/dump"]
)
def test_a_script_that_ignores_the_refused_write_fails_too(agent: SandboxAgent, lines: str) -> None:
    result, _ = agent.run(f"#!/bin/sh\n{lines}\necho done")
    assert (result.status, result.retryable, CAUSE in result.error) == (Status.FAILED, False, True)
    assert "`sandbox: true`" in result.error


def test_output_that_only_mentions_a_refused_write_is_no_failure(agent: SandboxAgent) -> None:
    assert agent.output("echo 'note: the disk said Read-only file system yesterday'; echo $(echo ~)/bin")


@pytest.mark.parametrize("path", ["/tmp/dump", "/var/tmp/backups/dump", "/dev/shm/dump"])
def test_a_file_that_is_left_in_tmp_fails_the_task(agent: SandboxAgent, path: str) -> None:
    script = f"mkdir -p {Path(path).parent}; echo rows > {path}"
    result, _ = agent.run(script)
    assert (result.status, f"were deleted with it: {path}." in result.error) == (Status.FAILED, True)
    assert agent.output(f"{script}; cat {path}; rm {path}") == "rows"
    assert agent.output(f"{script}; mkdir ~/scratch; cat {path}", sandbox=True) == "rows"


def test_a_hidden_directory_takes_no_files(tmp_path: Path, public: Path) -> None:
    (public / "data").mkdir()
    with SandboxAgent(tmp_path, sandbox_show=(str(public),), sandbox_hide=(f"{public}/data",)) as agent:
        result, output = agent.run(f"echo rows > {public}/data/dump")
    assert (result.status, "Read-only file system" in output) == (Status.FAILED, True)


def test_caches_temporary_files_and_warnings_about_settings_are_no_loss(agent: SandboxAgent) -> None:
    script = "mkdir -p ~/.cache/pip ~/.npm/_logs; echo a > ~/.cache/pip/a; echo b > $(mktemp); mkdir ~/.config || true"
    result, output = agent.run(script)
    assert (result.status, "Read-only file system" in output) == (Status.SUCCESS, True)
