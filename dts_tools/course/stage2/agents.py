"""The two agents of a check that causes faults: one that is hit, and one that takes over."""

from dts_tools.course.check_run import CheckRun
from dts_tools.course.expectations import Expectation
from dts_tools.course.servers import CALM, SESSION

TARGET, SURVIVOR = "agent-1", "agent-2"


def start_agents(trial: CheckRun, *schedulers: str) -> None:
    """Start these schedulers and both agents, and wait until the agents have registered."""
    trial.start_all(TARGET, *schedulers)
    # Its session must not end by itself on a busy machine: its task would get one more attempt.
    trial.session = CALM
    trial.start(SURVIVOR)
    trial.session = SESSION
    trial.wait_for(trial.live(TARGET, SURVIVOR), 15)


def await_absence(trial: CheckRun, agent: str) -> None:
    """Wait until the node of a silent agent has disappeared. Step 2.1 checks that it does."""
    trial.wait_for(Expectation("", lambda: (agent not in trial.live().look()[1].split(), "")), CALM + SESSION)
