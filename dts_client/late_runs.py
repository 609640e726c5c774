"""Late runs, by the REST API. docs/late-runs.md explains them."""

from dts_client.http import Document, Http

PATH = "/api/v1/late-runs"


class LateRuns:
    """Late runs behind an API of stage 5. Thread-safe; raises Refused and Unavailable."""

    _http: Http

    def late_runs(self, *, job: str = "", ended: bool = False, limit: int = 100) -> list[Document]:
        """Return the late runs that have not ended, each a dict as in the API's JSON; with `ended`, also the others.

        `job` is the id of a job, in which * stands for any text. `limit` is at most 1,000.
        """
        return list(read_late_runs(self._http, job=job, ended=ended, limit=limit)["runs"])


def read_late_runs(http: Http, *, job: str, ended: bool, limit: int) -> Document:
    """Return the API's answer."""
    query = {"limit": str(limit), "ended": "true" if ended else "false", **({"job": job} if job else {})}
    return http.ask("GET", PATH, query=list(query.items()))
