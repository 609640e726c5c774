"""If /proc is mounted with hidepid, an agent without root sees neither its fence nor hidden processes."""

import json
import subprocess
import sys

import pytest

from tests.stage1.processes import ROOT, gone

pytestmark = pytest.mark.needs("root")

HIDE = 'mount -t proc -o hidepid="$1" proc /proc && shift && exec "$@"'


@pytest.mark.parametrize("hidepid", [1, 2])
def test_the_tasks_of_a_frozen_agent_end_before_its_successor_starts(hidepid: int) -> None:
    agent = [sys.executable, "-m", "tests.stage1.hidepid_agent"]
    command = ["unshare", "--mount", "sh", "-c", HIDE, "sh", str(hidepid), *agent]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, timeout=60, check=True)
    frozen, after = map(json.loads, done.stdout.splitlines())
    assert frozen["fence_hidden"]
    assert frozen["alone"]
    assert frozen["strays"] == [frozen["orphan"]]
    assert all(gone(pid) for pid in frozen["tasks"])
    assert after["proof"]["by"] == "fence"
    assert after["proof"].get("certain", True)
    assert after["proof"]["signals"] == [["KILL", 3]]
