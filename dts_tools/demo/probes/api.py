"""Probes for the API: the managers that provide RPC, and the answers to a scenario's requests."""

from collections import Counter
from typing import Any

from common.rpc.providers import TASK_MANAGER, provider_group
from dts_tools.demo.engine.probe import NO_REGISTRY, Probe, at_least_one
from dts_tools.demo.engine.snapshot import SystemSnapshot


def rpc_providers(count: int) -> Probe:
    """So many managers are registered as providers of RPC."""

    def see(picture: SystemSnapshot) -> int | str:
        return len(picture.registry.managers) if picture.registry else NO_REGISTRY

    return Probe(
        see,
        count,
        lambda names: names.members(provider_group(TASK_MANAGER)),
        resized=lambda size: rpc_providers(size.roles["manager"]),
    )


def answered(name: str, *statuses: int | str, times: int = 1) -> Probe:
    """The requests with this name got so many answers, each with one of these statuses."""

    def see(picture: SystemSnapshot) -> dict[str, int]:
        found = Counter(answer.status for answer in picture.names.answers.to(name))
        well = sum(found.pop(status, 0) for status in statuses)
        return {wanted: well, **{str(other): count for other, count in found.items()}}

    wanted = " or ".join(map(str, statuses))
    return Probe(see, {wanted: times}, lambda names: names.answers.asked(name), local=True)


def response_has(name: str, **expected: Any) -> Probe:
    """The last answer has these values."""

    def see(picture: SystemSnapshot) -> dict[str, Any]:
        answers = picture.names.answers.to(name)
        body = answers[-1].body if answers else {}
        return {field_name: body[field_name] for field_name in expected if field_name in body}

    return Probe(see, at_least_one(expected), lambda names: names.answers.asked(name), local=True)


def one_task(name: str) -> Probe:
    """All answers have the same task id."""

    def see(picture: SystemSnapshot) -> int | str:
        ids = {answer.body.get("taskId") for answer in picture.names.answers.to(name)}
        return len(ids) if all(ids) else "an answer without a taskId"

    return Probe(see, 1, lambda names: names.answers.asked(name), local=True)


def listed(name: str, count: int) -> Probe:
    """The last answer lists so many tasks."""

    def see(picture: SystemSnapshot) -> int | str:
        answers = picture.names.answers.to(name)
        return len(answers[-1].body["tasks"]) if answers and "tasks" in answers[-1].body else "no list of tasks"

    return Probe(see, count, lambda names: names.answers.asked(name), local=True)


def lists_targets(name: str, count: int) -> Probe:
    """The last answer lists so many addresses for Prometheus."""

    def see(picture: SystemSnapshot) -> int | str:
        answers = picture.names.answers.to(name)
        groups = answers[-1].body.get("items") if answers else None
        return len({target for group in groups for target in group["targets"]}) if groups else "no list of targets"

    return Probe(
        see,
        count,
        lambda names: names.answers.asked(name),
        local=True,
        resized=lambda size: lists_targets(name, size.processes),
    )
