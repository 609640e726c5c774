"""Steps obey holds, approvals and trust, also if those change during a run."""

from common.features.stage5.trust import FROM_TRUSTED
from stage5_ops.automation.jobs.flows.items import ForEach
from stage5_ops.automation.jobs.flows.store import StepStore
from tests.stage5.automation.jobs.flows.stepped import Flows, workflow
from tests.stage5.automation.jobs.flows.test_left_out import WEB, add, start, switch_on


def test_an_open_step_gets_no_items_during_a_hold(flows: Flows) -> None:
    flows.submit({"each": {"forEach": [1]}})
    flows.turns(1)
    flows.store.promote("leader")
    steps = StepStore(flows.store)
    (step,) = steps.take(1).steps
    for_each = ForEach(flows.store, "manager-1")

    flows.redis.hset(flows.keys.restore_hold, "since", "2030-01-01T00:00:00.000Z")
    for_each.advance(step)
    assert flows.store.get("w.each.0") is None

    flows.redis.delete(flows.keys.restore_hold)
    for_each.advance(step)
    assert flows.store.get("w.each.0")


def test_a_due_step_does_not_open_if_its_job_has_just_got_an_approval(flows: Flows) -> None:
    job = {"jobId": "check", "workflow": workflow({"each": {"forEach": [1]}})}
    flows.put_job(job)
    run = flows.run("check")
    flows.turns(1)
    flows.store.promote("leader")
    flows.put_job(job | {"approval": True})

    StepStore(flows.store).take(1)

    assert flows.task(f"{run}.each").attempt == 0


def test_a_trusted_step_on_an_added_machine_gets_no_input_from_an_untrusted_one(flows: Flows) -> None:
    run = start(flows, {"install": WEB, "migrate": {"needs": ["install"]}, "restart": WEB | {"needs": ["migrate"]}})
    flows.finish_all()
    flows.redis.hdel(flows.keys.task(f"{run}.install.0"), "trusted")
    flows.redis.hdel(flows.keys.task(f"{run}.restart.0"), "input")
    switch_on(flows, "web2")

    add(flows, run)

    assert flows.task(f"{run}.restart.1").trust.input == FROM_TRUSTED
