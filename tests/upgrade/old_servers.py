"""Today's client needs a server of its own release, so tests send older servers only the fields that those know."""

from dts_client import Client


def start_run(client: Client, job_id: str, **fields: str) -> str:
    """Start a run of a job, and return its id."""
    started = client._http.ask("POST", f"/api/v1/jobs/{job_id}/runs", fields)
    return str(started.get("taskId") or started["workflowId"])
