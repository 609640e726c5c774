"""The release at the top of docs/rollouts.md, with a real server and three joined agents."""

import re
import shlex
import subprocess
from pathlib import Path

import pytest

from dts_client import Client
from dts_tools.lab.until import until
from tests.stage5.agents.joined.servers import Site
from tests.stage5.processes import PROGRAM
from tests.support.doc_pages import ROOT

pytestmark = pytest.mark.long

PAGE, EXAMPLE = (ROOT / "docs/rollouts.md").read_text(), (ROOT / "examples/rolling/release.yaml").read_text()


def test_the_manual_shows_the_whole_example() -> None:
    assert EXAMPLE in PAGE


def test_the_release_stops_at_a_broken_machine_rolls_back_and_goes_on_after_a_retry(tmp_path: Path) -> None:
    block = re.findall(r"^```sh\n(.*?)^```", PAGE, re.MULTILINE | re.DOTALL)[0]
    apply, token, start = (
        shlex.split(line)[1:] for line in block.replace("examples/rolling", str(tmp_path)).splitlines()
    )
    (tmp_path / "release.yaml").write_text(EXAMPLE.replace("/tmp/", f"{tmp_path}/"))
    (broken := tmp_path / "broken-web2").touch()
    with Site(tmp_path) as site:
        site.start()
        for agent in [site.agent(f"web{number}").join(site.url, site.token("role=web")) for number in (1, 2, 3)]:
            site.wait_for(agent)
        site.dts(*apply).check_returncode()
        with Client(site.url, site.dts(*token).stdout.strip(), ca=site.ca or "") as bob:
            with subprocess.Popen(
                [PROGRAM, *start], env=site.server.env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
            ) as waits:
                try:
                    assert waits.stdout
                    bob.approve(next(line for line in waits.stdout if "dts approve" in line).split()[-1])
                    printed = waits.stdout.read()
                finally:
                    waits.kill()
            assert re.search(r"deploy.1 FAILED .*for web2 .*child run: check", printed), printed
            assert sorted(re.findall(r"(\w+) serves its previous", printed)) == ["web1", "web2"]
            (run,) = (found.run_id for found in bob.job_runs("release-web"))
            assert re.search(r"deploy.2\tCANCELLED.*for web3", site.dts("workflow", "show", run).stdout)

            broken.unlink()
            site.dts("workflow", "retry", run).check_returncode()
            until(lambda: "waits for approval" in site.dts("workflow", "show", run).stdout, within=60)
            bob.approve(run)
            ended = bob.wait_for_workflow(run, 120)
        assert ended["status"] == "SUCCESS"
        installs = [site.dts("logs", f"{task['child']}.install").stdout for task in ended["tasks"] if task.get("child")]
        assert installs == [f"installed shop-1.4.2.tar.gz on web{number}\n" for number in (1, 2, 3)]


def test_the_retry_of_an_old_release_warns_of_the_newer_one(tmp_path: Path) -> None:
    (tmp_path / "job.yaml").write_text(f"""
jobId: release
workflow:
  tasks:
    install: {{content: date, onEach: [web1]}}
    check: {{content: test -e {tmp_path}/mended, needs: install}}
    undo: {{content: date, onEach: [web1], undoes: install, when: failure}}
""")
    with Site(tmp_path) as site:
        site.start()
        site.wait_for(site.agent("web1").join(site.url, site.token("role=web")))
        site.dts("apply", str(tmp_path / "job.yaml")).check_returncode()
        site.dts("run", "release", "--wait")
        (tmp_path / "mended").touch()
        site.dts("run", "release", "--wait").check_returncode()
        said = site.dts("workflow", "retry", "release#1").stderr
    assert "the newer run release#2" in said
