"""Signed deliveries of a webhook, each sent several times at once and again later, and some that must start nothing."""

from collections import defaultdict
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor

from dts_client import Client
from dts_client.errors import NotAllowed
from tests.chaos.background import BackgroundLoad
from tests.chaos.load import answered
from tests.chaos.repeatable import REPEATABLE
from tests.support.journal import Journal

JOB, SECRET, MAIN = "build", "push-key", "refs/heads/main"
DELIVERY_INTERVAL, COPIES, DELIVERIES_BEFORE_REPEAT = 0.7, 3, 12
"""Each delivery comes once more after so many others. By then its run has left Redis, if there is an archive."""


class HookLoad(BackgroundLoad):
    """`value` is the hook's secret."""

    name, holds = "hooks", "each signed delivery has started one run, and no other delivery has"

    def __init__(self, client: Client, journal: Journal, value: str) -> None:
        super().__init__("the webhook", (self._deliver, DELIVERY_INTERVAL))
        self._client, self._journal, self._value = client, journal, value
        self._answers: dict[int, set[str]] = defaultdict(set)
        """The number of each delivery -> the runs that its answers have named."""

    def start(self) -> None:
        answered(lambda: self._client.put_secret(SECRET, self._value, jobs=[JOB]))
        hook = {"secret": SECRET, "params": {"number": "/number"}, "only": {"/ref": MAIN}}
        task = {"content": self._journal.task(0.05), **REPEATABLE}
        answered(lambda: self._client.put_job(JOB, params={"number": {"type": "integer"}}, task=task, hook=hook))
        self._deliver(0)
        super().start()

    def stop(self) -> None:
        self.join()

    def task_ids(self) -> list[str]:
        return [run.run_id for run in answered(lambda: list(self._client.job_runs(JOB)))]

    def problems(self) -> Iterator[str]:
        """Yield what is wrong, when all tasks have ended."""
        yield from self.wrong
        runs: dict[int, set[str]] = defaultdict(set)
        for run in self._client.job_runs(JOB):
            runs[int(run.params["number"])].add(run.run_id)
        yield from wrong_runs(self._answers, runs)

    def _deliver(self, number: int) -> None:
        with ThreadPoolExecutor(COPIES + 1) as senders:
            list(senders.map(self._send, [*[number] * COPIES, max(0, number - DELIVERIES_BEFORE_REPEAT)]))
        if number % 4 == 0:
            answered(lambda: self._client.send_hook(JOB, self._value, {"ref": "refs/heads/other", "number": -1}))
            try:
                answered(lambda: self._client.send_hook(JOB, "another secret", {"ref": MAIN, "number": -2}))
            except NotAllowed:
                return
            self.wrong.append("a delivery with a wrong signature was accepted")

    def _send(self, number: int) -> None:
        answer = answered(lambda: self._client.send_hook(JOB, self._value, {"ref": MAIN, "number": number}))
        self._answers[number].add(answer["taskId"])


def wrong_runs(answers: Mapping[int, set[str]], runs: Mapping[int, set[str]]) -> Iterator[str]:
    """Compare the runs that the answers to each delivery have named with those that exist."""
    for number in sorted({*answers, *runs}):
        named, found = sorted(answers.get(number, ())), sorted(runs.get(number, ()))
        if named != found or len(found) != 1:
            yield f"delivery {number} has the runs {found}, and its answers named {named}"
