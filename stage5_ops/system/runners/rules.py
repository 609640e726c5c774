"""The routes and pages that runners may use. All others answer them with 403.

Their handlers need no checks of their own: they get a ConfinedService, which has only the runner's jobs and runs.
Those for sessions use a SessionDirectory, which has only the caller's own.
"""

ROUTES = frozenset(
    {
        "GET /api/v1/jobs",
        "GET /api/v1/jobs/{jobId}",
        "GET /api/v1/jobs/{jobId}/followers",
        "GET /api/v1/jobs/{jobId}/schema",
        "GET /api/v1/jobs/{jobId}/runs",
        "POST /api/v1/jobs/{jobId}/runs",
        "GET /api/v1/jobs/{jobId}/runs/{number}",
        "GET /api/v1/jobs/{jobId}/year",
        "GET /api/v1/late-runs",
        "GET /api/v1/open-work",
        "GET /api/v1/days",
        "GET /api/v1/tasks",
        "GET /api/v1/tasks:search",
        "GET /api/v1/tasks/{taskId}",
        "DELETE /api/v1/tasks/{taskId}",
        "POST /api/v1/tasks:cancel",
        "GET /api/v1/tasks/{taskId}/log",
        "GET /api/v1/tasks/{taskId}/log/raw",
        "GET /api/v1/tasks/{taskId}/log/tail",
        "GET /api/v1/tasks/{taskId}/log/stream",
        "GET /api/v1/tasks/{taskId}/artifacts",
        "GET /api/v1/tasks/{taskId}/artifacts/{path}",
        "GET /api/v1/tasks/{taskId}/history",
        "GET /api/v1/tasks/{taskId}/attempts",
        "GET /api/v1/tasks/{taskId}/explain",
        "GET /api/v1/workflows/{workflowId}",
        "GET /api/v1/workflows/{workflowId}/steps",
        "DELETE /api/v1/workflows/{workflowId}",
        "GET /api/v1/me",
        "DELETE /api/v1/me/session",
        "GET /api/v1/sessions",
        "DELETE /api/v1/sessions",
        "DELETE /api/v1/sessions/{sessionId}",
    }
)
PAGES = frozenset(
    {
        "GET /",
        "GET /days",
        "GET /days/<job_id>/<day>",
        "GET /jobs",
        "GET /jobs/<job_id>",
        "POST /jobs/<job_id>/run",
        "GET /jobs/<job_id>/runs/<number>",
        "GET /late",
        "GET /manual",
        "GET /manual/<name>",
        "GET /runs",
        "GET /tasks/<task_id>",
        "POST /tasks/<task_id>/cancel",
        "GET /tasks/<task_id>/artifacts/<path:path>",
        "GET /tasks/<task_id>/log",
        "GET /tasks/<task_id>/log/stream",
        "GET /tasks/<task_id>/log/text",
        "GET /workflows/<workflow_id>",
        "POST /workflows/<workflow_id>/cancel",
        "GET /me",
        "POST /me/end",
        "POST /me/link",
    }
)
