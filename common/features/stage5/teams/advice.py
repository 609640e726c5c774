"""Advice about the machines and names of projects."""

import re
from collections.abc import Collection

from common.features.stage5.teams.projects import DEFAULT_PROJECT
from common.text.phrases import phrase


def no_machine(project: str) -> str:
    """Return why the tasks of a project wait while none of its machines is connected."""
    english = (
        "can't be placed: the project {} has no connected agent; its admin can add one with `dts agent token`, "
        "or borrow one (`dts docs projects`)"
    )
    return phrase("machine.none", english, project)


def open_offer(agent: str, project: str) -> str:
    """Return the advice for a task that waits, and fits a machine which is offered to its project."""
    english = (
        "{0} fits, but its loan is not accepted, or the machine has changed since; an admin of {1} can check "
        "`dts agent loans`, and run `dts agent accept {0} --project {1}`"
    )
    return phrase("machine.offered", english, agent, project)


def resembles_project(name: str, project: str) -> bool:
    """Return whether a name only looks as if it had the project's prefix, like bill_close for the project bill."""
    return re.split("[^a-z0-9]", name.lower())[0] == project and not name.startswith(f"{project}-")


def name_warnings(name: str, projects: Collection[str]) -> list[str]:
    """Return a warning if a job or schedule seems to be meant for one of these projects, but belongs to `default`."""
    english = (
        "it stays in default, because its name doesn't begin with {0}-. "
        "For the project {0}, name it {0}-{1}; otherwise begin its name with another word"
    )
    similar = [project for project in projects if project != DEFAULT_PROJECT and resembles_project(name, project)]
    return [phrase("project.similar-name", english, project, name[len(project) + 1 :] or "NAME") for project in similar]
