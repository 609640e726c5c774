"""What a check runs, and how long each part may take. README.md in this folder explains the parts."""

from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).parents[2]

SETUP, QUICK, CHEAP, CORE, SLICE = "setup", "quick", "cheap", "core", "slice"
SLICES = ("1", "2", "3", "4", "5", "6")
"""The parts among which the expensive tests are divided. Each check runs one of them."""


class Row(NamedTuple):
    """A row of the budget."""

    title: str
    minutes: float


BUDGET = {
    SETUP: Row("installs, static checks, demo, docs", 7),
    QUICK: Row("make test, as a newcomer", 4),
    CHEAP: Row("cheap long tests", 6.5),
    CORE: Row("core trials", 2),
    SLICE: Row("one slice", 9.5),
}
"""Minutes on the two cores of the reference machine."""
LONGEST_CHECK = 60
"""The minutes of a check to which the changed paths have added all their trials."""
CHEAP_BELOW = 0.3
"""A long test is cheap if it needs fewer seconds of processor time."""

_CRASH = "test_crash_points.py::test_a_failing_process_loses_no_task_and"
CORE_TRIALS = (
    # A crash point for each stage.
    "tests/stage1/test_crash_points.py::test_a_crash_loses_no_task_and_causes_no_overlap[kill-task-started]",
    f"tests/stage2/{_CRASH}_causes_no_overlap[kill-assignment-stored]",
    f"tests/stage3/{_CRASH}_causes_no_overlap[kill-updates-stored-real]",
    f"tests/stage4/{_CRASH}_starts_none_without_permission[kill-call-carried-out]",
    (
        "tests/stage5/history/archive/trouble/test_managers.py"
        "::test_a_manager_that_is_killed_after_each_step_loses_nothing[sqlite]"
    ),
    # A chaos run, the upgrade from the last release, a backup and its restore, the sandbox, a journey in a browser.
    "tests/chaos/test_chaos.py::test_a_stage_5_on_real_servers_loses_nothing_and_violates_no_invariant",
    "tests/upgrade/test_previous_release.py::test_a_busy_server_keeps_its_old_agent_and_can_go_back",
    (
        "tests/stage5/hosting/backup/test_server.py"
        "::test_schedules_history_and_tokens_are_there_and_nothing_starts_until_the_resume"
    ),
    (
        "tests/stage5/agents/sandbox/test_agents.py"
        "::test_secrets_needs_and_artifacts_work_and_the_fence_ends_a_sandbox[root]"
    ),
    "tests/stage5/console/test_real_release.py::test_a_rollout_stops_and_rolls_back_and_the_team_hears_of_it",
    # A step of the course for each stage.
    *(
        f"tests/tools/course/test_stage{step[0]}.py::test_our_solution_passes[{step}]"
        for step in ("1.7", "2.4", "3.3", "4.4", "5.2")
    ),
)
"""The expensive tests that every check runs."""

REPEATED = ("tests/common/store/", "tests/common/executors/test_directory.py", "tests/stage1/test_secrets.py")
"""Quick tests that depend on the kind of Redis, or on being root. They run again with the cheap long tests."""


class AddedTrials(NamedTuple):
    """Tests that a check runs besides its slice if certain files have changed. Both are given by their beginnings."""

    paths: tuple[str, ...]
    tests: tuple[str, ...]


ADDED_TRIALS = {
    "upgrades": AddedTrials(
        paths=("stage5_ops/migrations/", "common/features/upgrades/", "stage5_ops/history/archive/sql/migrations/"),
        tests=("tests/upgrade/test_", "tests/stage5/migrations/"),
    ),
    "image": AddedTrials(paths=("stage5_ops/deploy/", "hatch_build.py"), tests=("tests/stage5/deploy/test_image.py",)),
    "java": AddedTrials(paths=("dts_tools/course/",), tests=("tests/tools/course/test_java",)),
    "lowest": AddedTrials(paths=("uv.lock", ".ci/lowest"), tests=("tests/house/test_lowest_versions.py",)),
}

REFERENCE_SECONDS = {
    "tests/common/store/test_search.py": 2.5,
    "tests/stage5/access/attempts/test_inheritance.py": 3.3,
    "tests/stage5/access/tokens/test_projects.py": 1.6,
    "tests/stage5/access/trust/test_todays_job.py": 2.2,
    "tests/stage5/automation/jobs/cli/test_again.py": 4.6,
    "tests/stage5/automation/webhooks/test_deliveries.py": 2.7,
    "tests/stage5/history/test_every_filter.py": 1.9,
    "tests/tools/cli/test_schedule.py": 2.0,
    "tests/tools/cli/test_tasks.py": 2.5,
}
"""The processor time of some files' quick tests on the reference machine. A new record is scaled to match them."""

CORES = 2
OVERHEAD = 1.16
"""The cores' time in a run, divided by that of its tests. The rest is collecting, shared servers and idle moments."""
IDLE_LANES = 2
"""How many timed tests that mostly wait may run beside one that works."""
