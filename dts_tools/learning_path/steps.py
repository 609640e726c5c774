"""The learning path. Commands print their next step from it, and a test compares the READMEs with it."""

from dataclasses import dataclass
from typing import Literal

from common.process.linux import is_linux

Activity = Literal["tiny", "demo", "course", "read"]
COMMANDS: dict[Activity, str] = {
    "tiny": "dts tiny",
    "demo": "dts demo",
    "course": "dts learn start",
    "read": "dts read",
}
"""The activities of a stage, in order; stage 5 has no tiny version. Each command takes the number of the stage."""


@dataclass(frozen=True, slots=True)
class PathStep:
    """One activity of one stage."""

    stage: int
    activity: Activity

    @property
    def command(self) -> str:
        return f"{COMMANDS[self.activity]} {self.stage}"


PATH = tuple(
    PathStep(stage, activity) for stage in range(1, 6) for activity in COMMANDS if (stage, activity) != (5, "tiny")
)
PREPARATIONS = {
    PathStep(1, "course"): "mkdir -p ~/dts-course && cd ~/dts-course",
    PathStep(2, "tiny"): "dts infra install --only zookeeper,kafka",
}
"""Commands that are needed once, before a step."""


def steps_here() -> list[PathStep]:
    """Return the steps that run on this operating system."""
    return [step for step in PATH if is_linux() or step.activity != "demo"]


def step_after(done: PathStep) -> PathStep | None:
    """Return the next step that runs here, or None at the end of the path."""
    return next((step for step in steps_here() if PATH.index(step) > PATH.index(done)), None)
