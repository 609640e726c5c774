"""Kills and freezes a process of a simulated cluster at each crash point of a stage, and loses the answers there.

python -m tests.simulation.crash_points STAGE[,STAGE …] [SEED …]          prints what was broken

Even seeds run with DTS_TUNING=on. In place of a stage, `exchange` tries the request of a busy joined agent.
"""

import json
import subprocess
import sys
from collections.abc import Iterator, Sequence

from dts_simulation.plan import ClusterSize, Fault, Plan, TaskKind
from dts_simulation.run import run_plan, simulation
from dts_simulation.worker_pool import environment

AGENT = "start-granted task-accepted task-started output-read task-ended end-spooled end-reported"
ORDERED = "work-received agent-chosen assignment-stored assignment-sent assignment-logged"
MANAGER = "updates-received updates-stored updates-acknowledged"
CALLED = "call-carried-out"
POINTS = {
    1: AGENT.split(),
    2: f"{AGENT} {ORDERED}".split(),
    3: f"{AGENT} {ORDERED} {MANAGER}".split(),
    4: f"{AGENT} {ORDERED} {MANAGER} {CALLED}".split(),
}
POINTS[5] = POINTS[4]
"""Those of each stage that simulated clusters reach. Nobody pushes tasks into Redis there, or is notified."""
ANSWERED = (
    *("work-received", "start-granted", "end-spooled", "end-reported", "assignment-stored", "assignment-sent"),
    *("assignment-logged", "updates-received", "updates-stored", "updates-acknowledged", "call-carried-out"),
)
"""Where a process has asked a server for something. Elsewhere, there is no answer that could be lost."""
SIZES = ClusterSize(agents=2, tasks=24)
FROM, LONGER_THAN_A_LEASE = 0.4, 3.0


def faults(stage: int) -> Iterator[Sequence[Fault]]:
    """Return the faults of each run: together, every crash point with every kind. Each run has three at once."""
    points = POINTS[stage]
    third = len(points) // 3
    for number in range(len(points)):
        wanted = {"kill": points[number], "freeze": points[number - third], "lose": points[number - 2 * third]}
        yield [
            Fault(FROM, kind, seconds=LONGER_THAN_A_LEASE, point=point)
            for kind, point in wanted.items()
            if kind != "lose" or point in ANSWERED
        ]


def plans(subject: str, seed: int) -> list[Plan]:
    """Return the runs for a stage, or for the exchange, which needs short tasks that wait at a joined agent."""
    if subject != "exchange":
        return [Plan(seed, int(subject), SIZES, together) for together in faults(int(subject))]
    sizes = ClusterSize(agents=1, schedulers=1, tasks=80)
    kinds = [TaskKind(0.0), TaskKind(0.01, waits=True), TaskKind(0.0, failures=1), TaskKind(0.02, cancelled=True)]
    crashes = [
        Fault(0.0, kind, seconds=LONGER_THAN_A_LEASE, point="exchange-answered") for kind in ("kill", "freeze", "lose")
    ]
    return [Plan(seed, 5, sizes, [crash], slots=2, kinds=kinds) for crash in crashes]


def broken(stages: Sequence[int | str], seeds: Sequence[int] = (1,)) -> list[str]:
    """Play all of it in a process of its own, and return the violations."""
    asked = [sys.executable, "-P", "-m", "tests.simulation.crash_points", ",".join(map(str, stages)), *map(str, seeds)]
    ran = subprocess.run(asked, env=environment(), capture_output=True, text=True, check=True)
    found: list[str] = json.loads(ran.stdout)
    return found


def main(stages: Sequence[str], seeds: Sequence[int]) -> None:
    with simulation():
        found = [
            f"stage {stage}, seed {seed}, {', '.join(map(str, plan.faults))}: {text}"
            for stage in stages
            for seed in seeds
            for plan in plans(stage, seed)
            for text in run_plan(plan).violations
        ]
    json.dump(found, sys.stdout, indent=1)


if __name__ == "__main__":
    main(sys.argv[1].split(","), [int(seed) for seed in sys.argv[2:]] or [1])
