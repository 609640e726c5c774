"""A loan with a real server, a real agent and bubblewrap."""

import json
from pathlib import Path

import pytest

from dts_client import Client
from tests.stage5.agents.joined.servers import Site
from tests.stage5.agents.sandbox.test_agents import output_of

pytestmark = pytest.mark.long


def lead_of(site: Site, project: str) -> Client:
    assert site.dts("project", "add", project).returncode == 0
    token = site.request("POST", "/api/v1/tokens", {"name": project, "role": "admin", "projects": [project]})
    return Client(site.url, token.json()["token"])


@pytest.mark.needs("root", "bwrap")
def test_a_guest_gets_neither_the_owners_variables_nor_its_files_or_cache(tmp_path: Path) -> None:
    with Site(tmp_path) as site, lead_of(site.start(), "billing") as billing, lead_of(site, "shop") as shop:
        agent = site.agent("build1", {"DTS_ENV_PASSTHROUGH": "CLOUD_KEY", "CLOUD_KEY": "owners"})
        site.wait_for(agent.join(site.url, billing.create_join_token()["token"]))
        offered = site.dts("agent", "share", "build1", "--with", "shop")
        assert site.dts(*offered.stderr.partition(": dts ")[2].split()).stdout == "build1\tlent to shop\n"
        assert site.dts("agent", "loans").stdout == "build1\tbilling\tshop\taccepted\t\n"
        (tmp_path / "look.sh").write_text("echo key=$CLOUD_KEY; test -d /var/log && echo outside || echo inside")
        for name, client, seen in (("billing", billing, "owners\noutside"), ("shop", shop, "\ninside")):
            job = tmp_path / f"{name}-look.yaml"
            job.write_text(f"jobId: {job.stem}\nfiles: [look.sh]\ntask:\n  content: sh look.sh")
            applied = site.dts("apply", job)
            assert applied.returncode == 0, applied.stderr
            run = json.loads(site.dts("run", job.stem, "--wait", "--json").stdout)
            assert output_of(client, run["taskId"]) == f"key={seen}\n"
        assert sorted(path.name[64:] for path in tmp_path.rglob("bundles/build1/*")) == [".gz", ".shop.gz"]
        labelled = site.dts("agent", "label", "build1", "zone=b")
        assert site.dts(*labelled.stderr.partition(": dts ")[2].split()).stdout == "build1\tlent to shop\n"
        assert shop.unshare_agent("build1") == {"agent": "build1", "project": "shop", "warnings": []}
        assert (billing.loans(), site.dts("agent", "unshare", "build1").returncode) == ([], 3)
        assert site.dts("agent", "give", "build1", "--to", "nobody").returncode == 2
        assert "runs of billing-look will wait" in site.dts("agent", "give", "build1", "--to", "shop").stderr
        assert (billing.joined_agents(), len(shop.joined_agents())) == ([], 1)
