"""Files from the task to the download, with real servers and agents."""

import json
import os
from contextlib import chdir
from pathlib import Path

import pytest

from dts_client import Client
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.stages import RoleCounts, stage
from dts_tools.lab.until import until
from tests.stage5.agents.joined.servers import Site
from tests.stage5.history.artifacts.conftest import tree
from tests.support import patience
from tests.support.archives import local_variables
from tests.support.live_files import paths_in

pytestmark = pytest.mark.long

SHELL = 'cd "$TASK_ARTIFACTS"; mkdir eu; echo 1 > eu/报告.csv; head -c 2000000 /dev/urandom > large'
SPOIL = "cd $TASK_NEEDS/call; cat status artifacts/*; echo x | tee status artifacts/call > artifacts/new"
PYTHON = "import os; open(os.environ['TASK_ARTIFACTS'] + '/python', 'w').write('2'); raise SystemExit(3)"


def test_files_go_from_one_joined_machine_to_another_and_to_the_command(own_site: Site, tmp_path: Path) -> None:
    site = own_site
    # As root, the tasks of the first one run as a user without rights.
    site.join("db1", "role=db", env={"DTS_TASK_USER": "", "DTS_USERS": ""})
    site.join("web1", "role=web")
    on_db, on_web = {"labels": {"role": "db"}}, {"labels": {"role": "web"}}
    tasks = {
        "shell": {"content": f"{SHELL}; sha256sum large", **on_db},
        "link": {"content": "ln -s large $TASK_ARTIFACTS/link", **on_db},
        "script": {"type": "PYTHON", "content": PYTHON, **on_web},
        "call": {"type": "CALL", "content": "os:system", "args": ["echo 3 > $TASK_ARTIFACTS/call"], **on_web},
        "sum": {"content": "cd $TASK_NEEDS/shell/artifacts; sha256sum large", "needs": ["shell"], **on_web},
        # Each item spoils its copy, which the next one must not notice.
        "each": {"content": SPOIL, "needs": ["call"], "forEach": [1, 2], "atOnce": 1, **on_db},
        "cat": {"content": "cat $TASK_NEEDS/*/artifacts/*", "needs": ["call", "script"], "when": "always", **on_db},
    }
    with site.client() as client:
        client.submit_workflow(tasks, "w")
        client.wait_for_workflow("w", 120)
        assert (client.log("w.sum"), client.log("w.cat")) == (client.log("w.shell"), "3\n2")
        assert client.log("w.each.0") == client.log("w.each.1") == "SUCCESS\n3\n"
        assert "link was not kept" in json.loads(site.dts("get", "w.link", "--json").stdout)["error"]
    listed = site.dts("artifacts", "w.shell")
    assert listed.stdout == "eu/报告.csv\t2\tcomplete\nlarge\t2000000\tcomplete\n"
    assert "link was not kept: it is a symbolic link" in site.dts("artifacts", "w.link").stderr
    (tmp_path / "large").write_text("mine")
    refused = site.dts("artifacts", "w.shell", "-o", tmp_path)
    assert (refused.returncode, "--overwrite" in refused.stderr, tree(tmp_path)) == (2, True, {"large": b"mine"})
    assert site.dts("artifacts", "w.shell", "eu", "-o", tmp_path).returncode == 0
    assert tree(tmp_path) == {"large": b"mine", "eu/报告.csv": b"1\n"}
    assert site.dts("artifacts", "none").returncode == 3


def test_files_outlast_an_outage_of_the_server_and_a_crash_of_their_agent(own_site: Site, tmp_path: Path) -> None:
    site = own_site
    agent, go = site.join("db2", "role=late"), tmp_path / "go"
    with site.client() as client:
        wait = f"echo 1 > $TASK_ARTIFACTS/out; touch {go}; until rm {go}.now 2> /dev/null; do sleep 0.05; done"
        wait += "; seq 200000 > $TASK_RETURN"
        client.submit(wait, task_id="late", labels={"role": "late"}, on_agent_lost="wait", returns="lines")
        until(go.exists, within=60)
        site.server.kill()
        go.with_suffix(".now").touch()
        until(
            lambda: any(b"has_artifacts" in one and b"200000" in one for one in tree(agent.data / "spool").values()),
            within=60,
        )
        agent.kill()
        site.start().end_lease(agent)
        agent.run()
        assert client.wait("late", 120).attempt == 1
        assert len(client.result_of("late")) == 200_000
        client.download_artifacts("late", tmp_path / "out")
    assert tree(tmp_path / "out") == {"out": b"1\n"}
    until(lambda: not paths_in(agent.data / "artifacts"))


def test_direct_agents_upload_through_a_manager_that_is_killed_meanwhile(tmp_path: Path) -> None:
    killed = tmp_path / "killed"
    env = patience.SETTINGS | local_variables(tmp_path) | {"DTS_FAILPOINT": f"artifact-piece-written:kill:{killed}"}
    # The other manager may have to wait for the end of the killed one's session.
    env["DTS_SESSION"] = "10"
    sizes = RoleCounts(agents=1, schedulers=1, managers=2, apis=1)
    with Cluster.owned(tmp_path / "cluster", stage("5"), sizes=sizes, env=env) as cluster:
        known = cluster.environment
        with Client(known["DTS_API_URL"], known.get("DTS_API_TOKEN", "")) as client:
            client.submit(f"{SHELL}; sha256sum large", task_id="a")
            second = client.run("cd $TASK_NEEDS/a/artifacts; sha256sum large", needs=["a"])
            assert (second.status, killed.exists()) == ("SUCCESS", True), second
            # Output has a way of its own on the bus, and can arrive after the end.
            until(lambda: "" != client.log(second.task_id) == client.log("a"), within=60)
            # Bundles use the same connection. This one has several pieces.
            (tmp_path / "数据").write_bytes(os.urandom(1_200_000))
            with chdir(tmp_path):
                third = client.run("test $(wc -c < 数据) = 1200000", files=["数据"])
            assert third.status == "SUCCESS", third
            # So do values that are too large for the bus.
            fourth = client.submit("seq 200000 > $TASK_RETURN", returns="lines")
            assert len(client.result_of(fourth.task_id)) == 200_000
