"""Which machines a rollout reaches, and their labels."""

from typing import Any

import pytest

from common.domain.errors import InvalidWorkflow, Unavailable
from common.domain.status import Answer
from common.store.pipelining import run_alone
from stage5_ops.agents.enrollment.identity_store import Identities, Identity
from stage5_ops.agents.enrollment.models import LabelChange, NewJoinToken
from stage5_ops.agents.enrollment.operations import LabelsRefused, issue, relabel
from stage5_ops.agents.enrollment.token_format import JoinToken
from stage5_ops.agents.gateway.manager.leases import JoinedLeases
from stage5_ops.agents.gateway.scheduling.roster_store import Roster
from stage5_ops.base.agent_api.protocol import LeaseRequest
from tests.stage5.automation.jobs.rollouts.conftest import Rollout

pytestmark = pytest.mark.long

WEB = {"role": "web"}


def join(rollout: Rollout, name: str) -> Identity:
    token = JoinToken.parse(issue(rollout.service, NewJoinToken.model_validate({"labels": WEB}), "root")["token"])
    _, identity = Identities(rollout.redis, rollout.keys).join(name, token.digest, name)
    assert identity
    return identity


def connect(rollout: Rollout, who: Identity) -> None:
    info = {"host": "h", "pid": 1, "slots": 1, "version": "0.6.0", "types": ["SHELL"], "fields": []}
    request = LeaseRequest.model_validate({"boot": who.agent * 4, "info": info})
    run_alone(JoinedLeases(rollout.store).take(who, request, 600))


def release(rollout: Rollout, **fields: Any) -> Answer:
    return rollout.submit({"s": {"content": "x", "onEach": True, "labels": WEB, **fields}})


def titles(rollout: Rollout) -> list[str]:
    (stored,) = rollout.store.workflows(["nightly"])
    assert stored
    return [task.title for task in rollout.store.members(stored)]


def test_named_machines_come_in_their_order_and_none_is_left_out(rollout: Rollout) -> None:
    for name in ("web1", "web2", "web3"):
        connect(rollout, join(rollout, name))
    with pytest.raises(InvalidWorkflow, match="wbe2: has never connected; agent-1: has no label role=web"):
        release(rollout, onEach=["web1", "wbe2", "agent-1"])
    release(rollout, onEach=["web3", "web1"])
    assert titles(rollout) == ["web3", "web1"]


def test_require_all_refuses_a_run_until_no_joined_machine_is_missing(rollout: Rollout) -> None:
    for name in ("web1", "web2", "web3"):
        connect(rollout, join(rollout, name))
    join(rollout, "web4")
    rollout.redis.delete("agent:web2")
    rollout.store.drain("web3", "root")
    with pytest.raises(InvalidWorkflow, match=r"\(web2: gone; web3: drained; web4: has never connected\)"):
        release(rollout, requireAll=True)
    Identities(rollout.redis, rollout.keys).revoke("web2", "root")
    for name in ("web3", "web4"):
        assert relabel(rollout.service, name, LabelChange(remove=["role"]), "root") == {}
    assert (release(rollout, requireAll=True), titles(rollout)) == (Answer.OK, ["web1"])
    rollout.redis.delete("agent:web1")
    assert release(rollout, requireAll=True) is Answer.SAME


def test_schedulers_see_new_labels_and_a_late_lease_does_not_bring_back_old_ones(rollout: Rollout) -> None:
    connect(rollout, before := join(rollout, "web1"))
    roster = Roster(rollout.redis, rollout.keys)
    roster.read()
    relabel(rollout.service, "web1", LabelChange(labels={"zone": "b"}, remove=["role"]), "root")
    assert roster.read().boots["web1"].info["labels"] == {"zone": "b"}
    rollout.redis.delete("agent:web1")
    with pytest.raises(Unavailable, match="labels changed"):
        connect(rollout, before)


def test_the_labels_of_a_servers_own_agent_are_a_setting(rollout: Rollout) -> None:
    Identities(rollout.redis, rollout.keys).enroll_local("own", {}, "own")
    with pytest.raises(LabelsRefused, match="DTS_LABELS"):
        relabel(rollout.service, "own", LabelChange(labels=WEB), "root")
