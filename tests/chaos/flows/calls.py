"""Calls of an application that breaks its answers. The checker applies I6, I9 and I10 to its journal."""

from collections.abc import Iterator

from tests.chaos.background import BackgroundLoad
from tests.chaos.load import Load
from tests.stage5.agents.http.application import JSON, Application, Received, head, whole
from tests.support.journal import Journal

SUBMIT_INTERVAL = 4.0
GOOD = whole(b'{"code":200}', JSON)
BROKEN = (
    GOOD[:-3],
    whole(b"", "Retry-After: 1", status=503),
    head(status=102) + whole(status=500),
    GOOD[:20],
    head(JSON) + b'{"code":',
)


class CallLoad(BackgroundLoad):
    """The first attempt of each task gets a broken answer."""

    name = "calls"
    holds = "each call reached the application, and was repeated until it got a whole answer"

    def __init__(self, load: Load, journal: Journal, application: Application) -> None:
        super().__init__("the calls", (self._submit, SUBMIT_INTERVAL))
        self._load = load
        self._journal = journal
        self._url = application.url
        self._task_ids: list[str] = []
        self._answered: set[str] = set()
        application.respond = self._respond

    def start(self) -> None:
        self._submit(0)
        super().start()

    def stop(self) -> None:
        self.join()

    def task_ids(self) -> list[str]:
        return self._task_ids

    def problems(self) -> Iterator[str]:
        """Yield what is wrong, when all tasks have ended."""
        yield from self.wrong
        for task_id in sorted(set(self._task_ids) - self._answered):
            yield f"{task_id} has ended without a whole answer"

    def _submit(self, number: int) -> None:
        http = {"url": self._url, "json": number}
        fields = {"http": http, "retries": 3, "retry_delay": 0.1, "on_agent_lost": "requeue"}
        self._task_ids.append(self._load.submit(f"http-{number}", "", fields))

    def _respond(self, request: Received) -> list[bytes]:
        if not request.body:
            # Its agent was killed while it sent the request.
            return []
        task_id = request.headers["Dts-Task-Id"]
        attempt = int(request.headers["Dts-Attempt"])
        self._journal.note("called", task_id, attempt)
        if attempt == 1:
            return [BROKEN[int(request.body) % len(BROKEN)]]
        self._journal.note("answered", task_id, attempt)
        self._answered.add(task_id)
        return [GOOD]
