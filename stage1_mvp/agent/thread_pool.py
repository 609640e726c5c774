"""ThreadPool: reuses the threads that run tasks, and wakes as few of them as possible."""

import threading
from collections import deque
from collections.abc import Callable, Sequence

from stage1_mvp.agent.running_tasks import RunningAttempt


class ThreadPool:
    """A thread pool. `work` is called for each run, and must not raise.

    Threads are started when they are needed, and are reused. `on_start_failure` is called with each run for which the machine
    can't start a thread. Thread-safe.
    """

    def __init__(
        self, work: Callable[[RunningAttempt], None], on_start_failure: Callable[[RunningAttempt, RuntimeError], None]
    ) -> None:
        self._work = work
        self._on_start_failure = on_start_failure
        self._lock = threading.Lock()
        self._ready: deque[RunningAttempt] = deque()
        self._all_taken = threading.Condition(self._lock)
        self._idle = 0
        self._asleep: list[threading.Lock] = []
        """The locks on which idle threads wait. The last thread is woken first: its memory is still in the caches."""
        self._waking = False
        """Whether a thread was notified and has not woken up yet."""
        self._closed = False

    def submit(self, attempts: Sequence[RunningAttempt]) -> None:
        """Start these runs, each in its own thread. Does not block."""
        with self._lock:
            # Each run that waits in `_ready` has an idle thread reserved. Runs beyond the spare threads get new ones.
            spare_threads = self._idle - len(self._ready)
            self._ready.extend(attempts[:spare_threads])
            self._wake_one_thread()
        for attempt in attempts[spare_threads:]:
            try:
                threading.Thread(target=self._work_until_closed, args=[attempt], name="slot", daemon=True).start()
            except RuntimeError as error:
                self._on_start_failure(attempt, error)

    def wait_until_started(self, timeout: float) -> None:
        """Wait up to `timeout` until each run has a thread that works on it."""
        if self._ready:
            with self._lock:
                self._all_taken.wait_for(lambda: not self._ready, timeout)

    def close(self) -> None:
        """End the threads. A busy thread finishes its run first."""
        with self._lock:
            self._closed = True
            while self._asleep:
                self._asleep.pop().release()

    def _work_until_closed(self, attempt: RunningAttempt | None) -> None:
        # The thread sleeps by acquiring this lock a second time. Another thread wakes it by releasing the lock.
        alarm = threading.Lock()
        alarm.acquire()
        while attempt:
            self._work(attempt)
            attempt = self._wait_for_attempt(alarm)

    def _wait_for_attempt(self, alarm: "threading.Lock") -> RunningAttempt | None:
        """Wait for another run. Returns None if the pool is closed."""
        with self._lock:
            self._idle += 1
            while not (self._ready or self._closed):
                self._asleep.append(alarm)
                self._lock.release()
                alarm.acquire()
                self._lock.acquire()
                self._waking = False
            self._idle -= 1
            attempt = None
            if self._ready:
                attempt = self._ready.popleft()
            if self._ready:
                self._wake_one_thread()
            else:
                self._all_taken.notify_all()
            return attempt

    def _wake_one_thread(self) -> None:
        """Wake one thread if runs are waiting. That thread wakes the next thread if more runs are waiting.

        A thread that has finished a short run also takes another run. So short runs need few threads, and waking a
        thread for each of them would cost more than the run itself.
        """
        if self._ready and self._asleep and not self._waking:
            self._waking = True
            self._asleep.pop().release()
