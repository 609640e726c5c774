"""StoredRun: what stage 5 reads from the hashes of both tasks and workflows."""

from collections.abc import Mapping
from dataclasses import dataclass

from common.features.stage5.manual_waits import decode_waits
from common.features.stage5.teams.projects import DEFAULT_PROJECT
from common.features.stage5.trust import ORIGIN, SOURCE, SUBTASK
from common.redis_client.fields import Field, flag_field, mark_field, number_field, text_field


@dataclass(frozen=True, slots=True)
class StoredRun:
    """The fields that the hashes of tasks and of workflows have in common."""

    fields: Mapping[str, str]

    created_at = text_field("createdAt")
    trusted = flag_field("trusted")
    warnings_json = text_field("warnings")
    piece_json = text_field("piece")
    """Its piece of work (stage5_ops/automation/open_work/starts.py), or ''."""
    work_id = text_field("work")
    """The id of that piece, once the run has passed the gate."""
    machine = text_field("machine")
    """In the child run of a step with `onEach`: its agent."""
    insisted_by = text_field("again")
    """Who has insisted on it, although its work was done or may have been."""
    late_after = text_field("lateAfter")
    late_at = text_field("lateAt")
    late = mark_field("late")
    retried = mark_field("retriedBy")
    had_failed = mark_field("hadFailed")
    """Whether it is the run of a job, and was retried after a failure."""
    manual_waits = Field("manualWaits", decode_waits)
    """A task has none, because its retry or approval comes before its start."""
    is_stub = mark_field("stub")
    """Whether the run is in the archive, and Redis has only a few of its fields."""

    source = text_field(SOURCE)
    """The token or schedule that has created it, as an id that means nothing else. A task has it only with `reuse`."""
    submitted_by = text_field("submittedBy")
    subtask = text_field(SUBTASK)
    ancestry = text_field("ancestry")
    """Its path, if it submits tasks or was submitted by one (automation/descendants/scripts/descendants.lua)."""

    # Only in the runs of jobs; see `encode_job`.
    job_id = text_field("job")
    job_number = number_field("jobNumber")
    job_number_text = text_field("jobNumber")
    job_revision = number_field("jobRevision")
    built_at = text_field("builtAt")
    """When a step got a newer revision of its job, if its run has waited in line."""
    job_params_json = text_field("jobParams")
    job_started_by = text_field("jobStartedBy")
    job_request = text_field("jobRequest")
    is_rerun = mark_field("rerunOf")
    """Whether it runs again from a step of another run."""
    first_created_at = text_field("firstCreatedAt")
    """In a rerun: the creation of the first run, whose day `today` means."""
    waiting_followers = text_field("followers")
    """The jobs that a later end of this run may still start, separated by blanks."""
    left_out_followers = text_field("leftOutFollowers")
    """The jobs that it does not start, because a person has started or retried it without followers."""
    due_start = text_field("follows")
    """In a follower: the member of after:due that started it."""
    first_due_start = text_field("firstFollows")
    """In the rerun of a follower: the `due_start` of the first run."""
    planned_at = text_field("plannedAt")
    """In a follower: the scheduled time of the run that it follows."""
    followed_name = text_field("followsName")
    """In a follower: the name of the run that it follows, like release#42. Versions before 0.11.0 did not store it."""
    untrusted_params = text_field("untrustedParams")
    """In a follower or a child run: the parameters whose values come from untrusted tasks, separated by blanks."""
    origin_json = text_field(ORIGIN)
    """In a descendant of a job's run; see `Origin`."""
    project_text = text_field("project")

    @property
    def project(self) -> str:
        """The project that it belongs to."""
        return self.project_text or DEFAULT_PROJECT
