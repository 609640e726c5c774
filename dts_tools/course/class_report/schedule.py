"""Checks several folders at once. A failure that the load may have caused is checked again at the end, alone."""

import os
from collections.abc import Callable, Generator, Sequence
from concurrent.futures import ThreadPoolExecutor, as_completed

from dts_tools.course.class_report.stage_run import StageResult, StageRun
from dts_tools.course.class_report.submission import Submission
from dts_tools.course.class_report.workers import Workers

MOST_JOBS = 8
"""The most checks at once by default. Each may run a ZooKeeper and a Kafka."""


def default_jobs() -> int:
    """Return two for each core, because a check mostly waits."""
    cores = len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count()
    return min(2 * (cores or 1), MOST_JOBS)


def check_class(
    submissions: Sequence[Submission], workers: Workers, jobs: int, begins: Callable[[StageRun, bool], None]
) -> Generator[Submission]:
    """Yield each submission when its result is final. Closing the iterator ends all programs and servers.

    Other threads call `begins` before each run, with whether it is a second check.
    """

    def check(run: StageRun, *, again: bool = False) -> StageResult:
        begins(run, again)
        return workers.check(run)

    runnable = [submission for submission in submissions if submission.has_programs]
    shares_machine = min(jobs, len(runnable)) > 1
    doubtful = []
    pool = ThreadPoolExecutor(jobs)
    try:
        yield from (submission for submission in submissions if not submission.has_programs)
        checks = {pool.submit(submission.check, check): submission for submission in runnable}
        for ended in as_completed(checks):
            ended.result()
            if shares_machine and checks[ended].doubtful():
                doubtful.append(checks[ended])
            else:
                yield checks[ended]
        for submission in doubtful:
            # In the pool, so that Ctrl-C does not interrupt the thread that waits for the worker.
            pool.submit(submission.check_again, lambda run: check(run, again=True)).result()
            yield submission
    finally:
        workers.stop()
        pool.shutdown(cancel_futures=True)
        workers.close()
