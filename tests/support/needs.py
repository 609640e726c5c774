"""A pytest plug-in for tests that need more than Python, pip and make.

A test declares its needs with `@pytest.mark.needs("root", "bwrap")`, which also makes it `long`. A fixture or helper
calls `require`. A missing need skips the test; if CI or DTS_REQUIRE_SERVERS is set, it fails the test.
"""

import functools
import os
import shutil
import subprocess
from collections import Counter
from collections.abc import Callable, Generator
from pathlib import Path
from typing import NoReturn

import pytest

from common.executors.containment.cgroups import hierarchies
from dts_tools.lab.clients.launchers import find_original
from dts_tools.lab.errors import MissingServer

FIRST_RELEASE = "b60d140"
NEWEST_REDIS = Path.home() / ".cache/dts/newest-redis/bin/redis-server"
GECKODRIVER = Path.home() / ".cache/dts/geckodriver/bin/geckodriver"
PROGRAMS = {
    "busybox": "busybox-static",
    "bwrap": "bubblewrap",
    "catatonit": "catatonit",
    "cc": "gcc libc6-dev",
    "curl": "curl",
    "debootstrap": "debootstrap",
    "firefox-esr": "firefox-esr",
    "git": "git",
    "ip": "iproute2",
    "iptables": "iptables",
    "java": "default-jre-headless",
    "javac": "default-jdk-headless",
    "luacheck": "lua-check",
    "mvn": "maven",
    "nginx": "nginx-light",
    "node": "nodejs",
    "npm": "npm",
    "openssl": "openssl",
    "podman": "podman",
    "ps": "procps",
    "redis-cli": "redis-tools",
    "redis-server": "redis-server",
    "runc": "runc",
    "systemd-analyze": "systemd",
}
"""The programs that tests may need, with their Debian packages."""


def _succeeds(*command: str) -> bool:
    if not shutil.which(command[0]):
        return False
    return subprocess.run(command, cwd=Path(__file__).parent, capture_output=True, check=False).returncode == 0


OTHERS: dict[str, tuple[Callable[[], bool], str]] = {
    "root": (
        lambda: os.geteuid() == 0 and _succeeds("unshare", "--mount", "true"),
        "run them as root; a container must be privileged",
    ),
    "user namespaces": (
        lambda: _succeeds("unshare", "--map-root-user", "true"),
        "run them where `unshare --map-root-user true` works",
    ),
    "control groups": (
        lambda: os.geteuid() == 0 and any(tree.writable and tree.supports_kill() for tree in hierarchies()),
        "run them as root, on Linux 5.14 or newer with a writable /sys/fs/cgroup",
    ),
    "newest Redis": (
        NEWEST_REDIS.exists,
        f"micromamba create --prefix {NEWEST_REDIS.parents[1]} --channel conda-forge redis-server",
    ),
    "geckodriver": (
        GECKODRIVER.exists,
        f"micromamba create --prefix {GECKODRIVER.parents[1]} --channel conda-forge geckodriver",
    ),
    "git history": (
        lambda: _succeeds("git", "cat-file", "-e", FIRST_RELEASE),
        "install git, and run them in a clone; in a shallow one, run `git fetch --unshallow` first",
    ),
}
"""The other needs: whether this machine meets each, and what to do if it does not."""


def require(*needs: str) -> None:
    """Skip or fail the test unless this machine meets all these needs."""
    if missing := [advice for need in needs if (advice := _advice(need))]:
        skip_or_fail("\n".join(missing))


@functools.cache
def _advice(need: str) -> str:
    """Return how to meet a need, or '' if it is met."""
    if need in PROGRAMS:
        return "" if find_original(need) else f"no {need} on PATH: apt-get install {PROGRAMS[need]}"
    is_met, advice = OTHERS[need]
    return "" if is_met() else f"no {need}: {advice}"


def skip_or_fail(missing: Exception | str) -> NoReturn:
    """Skip or fail the test. `missing` has one line for each missing need. Only this function may skip a test."""
    if os.environ.get("CI", "").lower() not in ("", "0", "false") or os.environ.get("DTS_REQUIRE_SERVERS"):
        pytest.fail(str(missing), pytrace=False)
    pytest.skip(str(missing))  # noqa: TID251


def _declared(item: pytest.Item) -> set[str]:
    return {need for mark in item.iter_markers("needs") for need in mark.args}


def pytest_itemcollected(item: pytest.Item) -> None:
    if unknown := _declared(item) - {*OTHERS, *PROGRAMS}:
        known = ", ".join([*OTHERS, *PROGRAMS])
        raise pytest.UsageError(f"{item.nodeid}: unknown need {min(unknown)!r}; tests/support/needs.py has {known}")


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    require(*sorted(_declared(item)))


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call() -> Generator[None]:
    """A server that a test starts itself is a need, too."""
    try:
        return (yield)
    except MissingServer as missing:
        skip_or_fail(missing)


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """Print one line for each missing need."""
    reasons = (report.longrepr[2].removeprefix("Skipped: ") for report in terminalreporter.stats.get("skipped", ()))
    for line, tests in Counter(line for reason in reasons for line in reason.splitlines()).most_common():
        terminalreporter.line(f"SKIPPED {tests}: {line}", yellow=True)
