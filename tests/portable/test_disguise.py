"""The disguise as macOS hides what it claims to hide. Otherwise the other tests here would prove nothing."""

import sys
from pathlib import Path

import pytest

from tests.support.macos import run_on_macos

pytestmark = pytest.mark.long

LINUX_ONLY = [
    "open('/proc/self/stat')",
    "os.listdir('/proc')",
    "os.stat('/sys/fs/cgroup')",
    "ctypes.CDLL(None).prctl",
    "select.epoll",
    "os.pidfd_open",
    "os.eventfd",
    "os.memfd_create",
    "os.sched_getaffinity",
    "socket.SO_PEERCRED",
    "socket.socket(socket.AF_UNIX).bind('\\0dts-%d' % os.getpid())",
    "socket.socket(socket.AF_UNIX).bind('s' * 104)",
    "psutil.net_connections()",
]
PROGRAM = """
import ctypes, os, platform, psutil, select, socket, sys
print(sys.platform, platform.system())
for expression in sys.argv[1:]:
    try:
        eval(expression)
        print("works:", expression)
    except (AttributeError, OSError, psutil.AccessDenied):
        pass
"""


def test_a_child_process_finds_nothing_that_only_linux_has(tmp_path: Path) -> None:
    done = run_on_macos("sh", "-c", '"$@"; true', "sh", sys.executable, "-c", PROGRAM, *LINUX_ONLY, cwd=tmp_path)
    assert (done.stdout, done.stderr) == ("darwin Darwin\n", "")
