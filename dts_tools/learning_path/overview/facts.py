"""Derives the design of a built-in stage from its processes, and from the guarantees that its demo checks."""

from collections import Counter

from dts_tools.demo.engine.scenario import Guarantees
from dts_tools.lab.stages import USUAL, StageSpec

FIRST_FILES = {
    1: ("stage1_mvp/agent/intake.py", "stage1_mvp/agent/runner.py", "stage1_mvp/agent/reporter.py"),
    2: ("stage2_zk/agent/registration.py", "stage2_zk/scheduler/scheduler.py", "stage2_zk/scheduler/assigner.py"),
    3: ("stage3_kafka/agent/bus.py", "stage3_kafka/agent/store_check.py", "stage3_kafka/manager/manager.py"),
    4: ("stage4_api/api/tasks.py", "common/rpc/client.py", "stage4_api/manager/service.py"),
    5: (
        "stage5_ops/system/metrics/agent.py",
        "stage5_ops/monitoring/alerts.yml",
        "stage5_ops/system/pages/agents.py",
    ),
}
"""The files to read first. A test compares them with the stages' READMEs and `dts read 5`."""


def roles_of(stage: StageSpec) -> Counter[str]:
    """Return how many processes of each role `dts up --profile real` starts."""
    return Counter(member.role for member in stage.members(USUAL))


def guarantees_of(stage: StageSpec) -> Guarantees:
    """Return the guarantees and gaps that the stage's demo checks."""
    return stage.scenario().ledger if stage.scenario else Guarantees((), {})


def design_of(stage: StageSpec) -> dict[str, str]:
    """Return the stage's choice for each subject. Its text has the id `<subject>.<choice>`."""
    roles = roles_of(stage)
    guarantees = guarantees_of(stage)
    design = {
        "registry": "none",
        "queue": "shared",
        "results": "agent",
        "start": "redis",
        "submit": "redis",
        "monitoring": "logs",
    }
    if roles["zookeeper"]:
        design["registry"] = "zookeeper"
    if roles["scheduler"]:
        design["queue"] = "lists"
    if roles["kafka"]:
        design["queue"] = "kafka"
    if roles["manager"]:
        design["results"] = "manager"
        design["start"] = "rpc"
    if "start-is-not-granted" in guarantees.lacks:
        design["start"] = "nobody"
    if roles["api"]:
        design["submit"] = "http"
    if "every-process-measures" in guarantees.holds:
        design["monitoring"] = "metrics"
    return design
