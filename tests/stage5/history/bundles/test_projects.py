"""A project reads and uses only its own bundles."""

import random
from typing import Any

import pytest

from common.domain.errors import Rejected
from common.domain.task import Submission
from common.features.schedules.schedule import Schedule
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.operations import StoreJobs
from stage5_ops.base.agent_api.artifact_protocol import PIECE
from stage5_ops.history.bundles.operations import Bundles
from stage5_ops.history.bundles.ownership import adopt_bundles
from tests.stage5.history.artifacts.conftest import System
from tests.stage5.history.bundles.conftest import NEW, OLD, clean, objects
from tests.stage5.projects import add_projects, member
from tests.support.stored_bundles import packed

pytestmark = pytest.mark.long

TASK = {"task": {"content": "sh run.sh"}}


def team(system: System, *projects: str) -> Any:
    """An operator of these projects, or without any an admin of the server."""
    return member(system.service, **dict.fromkeys(projects, "operator")) if projects else system.service


def put(service: Any, job_id: str, **fields: str) -> None:
    assert StoreJobs.on(service).put_job(job_id, Job.of(TASK | fields), "ann").answer.done


def readers(system: System, bundle_id: str) -> list[str]:
    return [name for name in ("billing", "default", "shop") if Bundles.on(team(system, name)).bundle(bundle_id)]


@pytest.mark.parametrize("sender", [["billing"], ["billing", "shop"], ["billing", "default"], []])
def test_a_bundle_gets_the_project_of_the_job_that_it_was_uploaded_for(system: System, sender: list[str]) -> None:
    add_projects(system.store, "billing", "shop")
    service = team(system, *sender)
    put(service, "billing-a", files=OLD.upload(service))
    assert readers(system, OLD.id) == ["billing"]
    assert StoreJobs.on(team(system, "billing")).run_job("billing-a", {}, "bob")["answer"] == "OK"


def test_the_id_of_a_foreign_bundle_is_like_an_unknown_one(system: System) -> None:
    add_projects(system.store, "billing", "shop")
    OLD.upload(team(system, "shop"))
    billing, stored = team(system, "billing"), objects(system)
    for bundle in (OLD, NEW):
        assert billing.put_bundle_piece(bundle.id, bundle.sha256, len(bundle.data), 0, b"") == {
            "done": False,
            "offset": 0,
        }
        for service in (billing, system.service):
            with pytest.raises(Rejected, match="has no bundle"):
                put(service, "billing-a", files=bundle.id)
            with pytest.raises(Rejected, match="has no bundle"):
                service.submit_all([Submission.of(content="true", files=bundle.id)], "ann")
    OLD.upload(billing)
    assert (readers(system, OLD.id), objects(system)) == (["billing", "shop"], stored)


def test_a_project_cannot_continue_the_upload_of_another(system: System) -> None:
    add_projects(system.store, "billing", "shop")
    large = packed({"data": random.Random(1).randbytes(PIECE + 100)})
    described = large.id, large.sha256, len(large.data)
    assert team(system, "shop").put_bundle_piece(*described, 0, large.data[:PIECE])["offset"] == PIECE
    assert team(system, "billing").put_bundle_piece(*described, PIECE, large.data[PIECE:])["offset"] == 0


def test_a_new_project_adopts_the_bundles_of_its_revisions_and_schedules(system: System) -> None:
    root = system.service
    scheduled, other = (packed({"run.sh": text}).upload(root) for text in (b"a", b"b"))
    put(root, "billing-a", files=OLD.upload(root))
    put(root, "billing2-a", files=other)
    root.put_schedule("billing-s", Schedule.of(TASK | {"every": "1h", "files": scheduled}), "ann")
    assert not system.redis.exists("bundles:owners")
    add_projects(system.store, "shop")
    put(root, "billing-a", description=NEW.upload(team(system, "shop")))
    adopt_bundles(system.store, "billing")
    add_projects(system.store, "billing")
    assert readers(system, OLD.id) == readers(system, scheduled) == ["billing", "default"]
    assert (readers(system, other), readers(system, NEW.id)) == (["default"], ["shop"])


def test_a_later_project_with_the_same_id_gets_no_bundles(system: System) -> None:
    add_projects(system.store, "billing", "shop")
    OLD.upload(team(system, "billing"))
    adopt_bundles(system.store, "billing")
    assert readers(system, OLD.id) == ["billing"]
    system.redis.hdel(system.store.keys.projects, "billing")
    adopt_bundles(system.store, "billing")
    add_projects(system.store, "billing")
    assert readers(system, OLD.id) == []
    clean(system, days=1)
    assert not system.redis.exists("bundles:owners")
