"""The addresses of the pages of jobs."""

from common.features.operations.declarations import role_of
from common.features.schedules.summary import steps_by_timeout, timeouts_of
from common.features.stage5.jobs.revisions import commit_text
from stage5_ops.automation.jobs.console import deletion, editor
from stage5_ops.automation.jobs.console.calls import as_request
from stage5_ops.automation.jobs.console.definition import show_definition
from stage5_ops.automation.jobs.console.directory_advice import directory_advice
from stage5_ops.automation.jobs.console.job import run_job, show_job
from stage5_ops.automation.jobs.console.job_list import list_jobs
from stage5_ops.automation.jobs.console.lookup import child_job, job_description, job_title, open_run
from stage5_ops.automation.jobs.console.revisions import commits_of, retry_notes
from stage5_ops.automation.jobs.console.step_grid import step_grid
from stage5_ops.automation.jobs.console.year import slowness
from stage5_ops.automation.jobs.documents import zone_of
from stage5_ops.automation.jobs.operations import StoreJobs
from stage5_ops.base.machines import placements_of
from stage5_ops.base.store.schedules import is_paused
from stage5_ops.console.page_request import PageRoute

TEMPLATE_GLOBALS = {
    "child_job": child_job,
    "is_paused": is_paused,
    "as_request": as_request,
    "directory_advice": directory_advice,
    "job_description": job_description,
    "job_title": job_title,
    "placements_of": placements_of,
    "slowness": slowness,
    "step_grid": step_grid,
    "steps_by_timeout": steps_by_timeout,
    "timeouts_of": timeouts_of,
    "zone_of": zone_of,
}
TEMPLATE_GLOBALS |= {"commit_text": commit_text, "commits_of": commits_of, "retry_notes": retry_notes}
PAGES = [
    PageRoute("GET", "/jobs", role_of(StoreJobs.jobs), list_jobs),
    PageRoute("GET", "/jobs/<job_id>", role_of(StoreJobs.job), show_job),
    PageRoute("POST", "/jobs/<job_id>/run", role_of(StoreJobs.run_job), run_job, tall=True),
    PageRoute("GET", "/jobs/<job_id>/runs/<number>", role_of(StoreJobs.job_run), open_run),
    PageRoute("GET", "/jobs/<job_id>/definition", role_of(StoreJobs.job_revisions), show_definition),
    # Not /jobs/new, because a job may be called "new".
    PageRoute("GET", "/new-job", role_of(StoreJobs.put_job), editor.new),
    PageRoute("POST", "/new-job", role_of(StoreJobs.put_job), editor.save, tall=True),
    PageRoute("POST", "/new-job/preview", role_of(StoreJobs.put_job), editor.preview, tall=True),
    PageRoute("GET", "/jobs/<job_id>/edit", role_of(StoreJobs.put_job), editor.edit),
    PageRoute("POST", "/jobs/<job_id>/edit", role_of(StoreJobs.put_job), editor.save, tall=True),
    PageRoute("POST", "/jobs/<job_id>/edit/preview", role_of(StoreJobs.put_job), editor.preview, tall=True),
    PageRoute("POST", "/jobs/<job_id>/delete", role_of(StoreJobs.delete_job), deletion.delete),
]
