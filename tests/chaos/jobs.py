"""Runs of a job with a secret and files, by the API and by schedules, while the job is edited again and again."""

import hashlib
import secrets
import time
from collections.abc import Iterator
from pathlib import Path

from common.domain.status import Status
from common.store.tasks import TaskStore
from dts_client import Client
from dts_tools.doctor.history.days_off import check_days_off
from dts_tools.doctor.history.fault_periods import FaultPeriods
from dts_tools.doctor.history.schedule_times import check_schedule_times, read_schedules
from stage5_ops.access.secrets.key_file import add_keys, new_key
from tests.chaos.background import BackgroundLoad
from tests.chaos.load import WAIT_TIMEOUT, answered
from tests.chaos.repeatable import REPEATABLE
from tests.support.journal import Journal

JOB, CHAIN, SECRET = "report", "chain", "reports-db"
RUN_EVERY, EDIT_EVERY = 0.4, 1.5
HOLDS = "each run of a job succeeded with its secret, files and parameters, and the secret's value is stored nowhere"


def make_key_file(folder: Path) -> Path:
    add_keys(folder / "secret-keys", lambda others: [new_key(others)])
    return folder / "secret-keys"


class JobLoad(BackgroundLoad):
    """`value` is that of the secret. `marker` is a harmless text that all runs get and print beside it.

    With a `folder`, each revision has other files, which are written there. That needs an archive.
    """

    def __init__(self, client: Client, store: TaskStore, journal: Journal, folder: Path | None) -> None:
        self._folder = folder
        self._client, self._store, self._journal = client, store, journal
        self.value, self.marker = f"value-{secrets.token_hex(16)}", f"marker-{secrets.token_hex(16)}"
        super().__init__("the job", (self._run, RUN_EVERY), (self._edit, EDIT_EVERY))
        self._confirmed: list[str] = []

    def start(self) -> None:
        answered(lambda: self._client.put_secret(SECRET, self.value, jobs=[JOB]))
        self._edit(0)
        step = {"job": JOB, "params": {"marker": self.marker}}
        workflow = {"tasks": {"first": step, "second": step | {"needs": ["first"]}}}
        answered(lambda: self._client.apply_schedule(CHAIN, every="3s", overlap="allow", workflow=workflow))
        super().start()

    def stop(self, quiet: FaultPeriods) -> None:
        """Call it when all faults are healed."""
        self.join()
        # Before the pause, because only the times since a schedule's last change are checked.
        for plan in answered(lambda: list(read_schedules(self._store.redis, self._store.keys))):
            self.wrong += map(str, check_schedule_times(plan, now=time.time(), quiet=quiet))
            self.wrong += map(str, check_days_off(plan, self._store.redis, self._store.keys))
        for schedule_id in (JOB, CHAIN):
            answered(lambda: self._client.pause_schedule(schedule_id))  # noqa: B023

    def run_ids(self) -> list[str]:
        return [run.run_id for run in answered(lambda: list(self._client.job_runs(JOB)))]

    def problems(self) -> Iterator[str]:
        """Yield what is wrong with the runs, when all have ended."""
        yield from self.wrong
        runs = answered(lambda: list(self._client.job_runs(JOB)))
        by_api = [run.run_id for run in runs if not run.started_by.startswith("schedule:")]
        if sorted(by_api) != sorted(self._confirmed):
            yield f"the job's list and the confirmed runs differ in {sorted({*by_api} ^ {*self._confirmed})}"
        for starter in {f"schedule:{JOB}", f"schedule:{CHAIN}"} - {run.started_by for run in runs}:
            yield f"{starter} has started no run"
        for run, task in zip(runs, self._store.get_many([run.run_id for run in runs]), strict=True):
            result = task.result if task else None
            if run.status is not Status.SUCCESS or not result or result.output.count(self.marker) != 1:
                yield f"the run {run.run_id} is {run.status}: {result}"
            elif f"{self.marker} {run.params['number']} *** ***" not in result.output:
                yield f"the run {run.run_id} has printed {result.output!r}"

    def _run(self, number: int) -> None:
        params: dict[str, str | int] = {"marker": self.marker, "number": number}
        self._confirmed.append(answered(lambda: self._client.run_job(JOB, params, request_id=str(number))).run_id)

    def _edit(self, number: int) -> None:
        """Change the command and a default. The command fails unless the variable and the file have the value."""
        digest = hashlib.sha256(self.value.encode()).hexdigest()
        command = (
            f'{self._journal.task(0.05)}; echo "edit {number}: $PARAM_MARKER $PARAM_NUMBER $DB $(cat "$DB_FILE")"; '
            f'printf %s "$DB" | cmp - "$DB_FILE" && sha256sum "$DB_FILE" | grep {digest} >/dev/null'
        )
        files = None
        if self._folder:
            self._folder.mkdir(exist_ok=True)
            for name in ("first", "last"):
                (self._folder / name).write_text(f"{number};")
            files = {"root": str(self._folder), "include": ["first", "last"]}
            # The next run would notice the removal, if it had no copy of its own.
            command += f' && [ "$(cat first last)" = "{number};{number};" ] && rm last'
        task = {
            "content": command,
            "timeout": WAIT_TIMEOUT,
            "secrets": {"DB": SECRET},
            "secretFiles": {"DB_FILE": SECRET},
        }
        # An attempt that waits for a dead agent may end by its timeout.
        task |= {"retries": 3, "retryDelay": 0.1, "maxLost": REPEATABLE["maxLost"]}
        params = {"marker": {}, "number": {"type": "integer", "default": number}}
        schedule = {"every": "2s", "overlap": "allow", "catchUp": "all", "params": {"marker": self.marker}}
        answered(lambda: self._client.put_job(JOB, params=params, task=task, schedule=schedule, files=files))
