"""What stage 5 adds to the state of a task."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from common.domain.needed import GrantedNeeds
from common.features.stage5.attempt_paths import NO_PATHS, AttemptPaths
from common.features.stage5.family import NO_FAMILY, Family
from common.features.stage5.run_warnings import Warnings
from common.features.stage5.secret_values import NO_SECRETS, SecretValues
from common.features.stage5.teams.projects import DEFAULT_PROJECT
from common.features.stage5.trust import UNTRUSTED, Trust


@dataclass(frozen=True, kw_only=True)
class Stage5State:
    """A base class of Task."""

    late_at: str = ""
    """With `lateAfter`: when it is late unless it has ended. Otherwise empty."""
    late: bool = False
    """Whether it was marked as late."""
    warnings: Warnings = ()
    """What it has lost, if it succeeded with warnings."""
    project: str = DEFAULT_PROJECT
    """The project that it belongs to (stage 5)."""
    secret_values: SecretValues = field(default=NO_SECRETS, repr=False, compare=False)
    """The values of its secrets, by their names. Only agents get this, with the permission to start."""
    run_variables: Mapping[str, str] = field(default=frozendict(), repr=False, compare=False)
    """TASK_RUN and the like. Only agents of stage 5 get this, with the permission to start."""
    reuse_group: str = field(default="", repr=False, compare=False)
    """Calls in a sandbox share a worker only if this is equal and not empty. Agents get it like `run_variables`."""
    granted_needs: GrantedNeeds | None = field(default=None, repr=False, compare=False)
    """Only joined agents get this, with the permission to start, and only if the results are small."""
    paths: AttemptPaths = field(default=NO_PATHS, compare=False, repr=False)
    """Only its agent sets them, for a task with `sandbox`."""
    family: Family = field(default=NO_FAMILY, compare=False, repr=False)
    """The task that has submitted it, and what it has submitted."""
    trust: Trust = field(default=UNTRUSTED, compare=False)
    """What the server has decided about it."""
    child_revisions: Mapping[str, int] = field(default=frozendict(), compare=False, repr=False)
    """For a step that starts child runs: the revision of each job that they use."""

    @property
    def guest(self) -> str:
        """Its project, if this attempt runs on a machine of another project; otherwise ''."""
        return self.project if self.trust.guest else ""

    @property
    def is_of_job(self) -> bool:
        """For agents, which don't get `job`: whether its run has a name like payout#4."""
        return "#" in self.run_variables.get("TASK_RUN", "")

    @property
    def trusted(self) -> bool:
        """Whether an admin submitted it, or wrote what it runs."""
        return self.trust.trusted

    @property
    def submitted_by(self) -> str:
        """The id of the task that has submitted it, or its workflow."""
        return self.family.parent

    @property
    def first_ancestor(self) -> str:
        """With `submitted_by`: the id of the task or workflow that began its family. Cancel that to stop them all."""
        return self.family.first_ancestor

    @property
    def submitted(self) -> Mapping[str, Any] | None:
        """If it has submitted tasks: their `count`, and the ids of the first 20 in `tasks` and `workflows`."""
        return self.family.document().get("submitted")
