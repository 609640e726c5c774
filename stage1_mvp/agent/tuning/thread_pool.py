"""ThreadPool: reuses the threads that run tasks, and wakes as few of them as possible."""

import threading
from collections import deque
from collections.abc import Callable, Sequence

from stage1_mvp.agent.running_tasks import RunningAttempt


class ThreadPool:
    """A thread pool. `work` is called for each attempt, and must not raise.

    Threads are started when they are needed, and are reused. `on_start_failure` is called with each attempt for which
    the machine can't start a thread. Thread-safe.
    """

    def __init__(
        self, work: Callable[[RunningAttempt], None], on_start_failure: Callable[[RunningAttempt, RuntimeError], None]
    ) -> None:
        self._work = work
        self._on_start_failure = on_start_failure
        self._lock = threading.Lock()
        self._queue: deque[RunningAttempt] = deque()
        self._idle_threads = 0
        self._wakeup_locks: list[threading.Lock] = []
        """The locks on which idle threads wait. The last thread is woken first: its memory is still in the caches."""
        self._a_thread_is_waking_up = False
        self._closed = False

    def submit(self, attempts: Sequence[RunningAttempt]) -> None:
        """Start these attempts, each in its own thread. Does not block."""
        with self._lock:
            # Each attempt in the queue has an idle thread reserved.
            available_threads = self._idle_threads - len(self._queue)
            self._queue.extend(attempts[:available_threads])
            self._wake_one_thread()
        # The remaining attempts get new threads.
        for attempt in attempts[available_threads:]:
            try:
                threading.Thread(target=self._work_until_closed, args=[attempt], name="slot", daemon=True).start()
            except RuntimeError as error:
                self._on_start_failure(attempt, error)

    def close(self) -> None:
        """End the threads. A busy thread finishes its attempt first."""
        with self._lock:
            self._closed = True
            while self._wakeup_locks:
                self._wakeup_locks.pop().release()

    def _work_until_closed(self, attempt: RunningAttempt | None) -> None:
        """Run this attempt, and then attempts from the queue, until the pool is closed."""
        # The thread sleeps by acquiring this lock a second time. Another thread wakes it by releasing the lock.
        wakeup_lock = threading.Lock()
        wakeup_lock.acquire()
        while attempt:
            self._work(attempt)
            attempt = self._wait_for_attempt(wakeup_lock)

    def _wait_for_attempt(self, wakeup_lock: threading.Lock) -> RunningAttempt | None:
        """Take the next attempt from the queue, and sleep while there is none. Returns None if the pool is closed."""
        with self._lock:
            self._idle_threads += 1
            while not self._queue and not self._closed:
                self._sleep_until_woken(wakeup_lock)
            self._idle_threads -= 1
            attempt = self._queue.popleft() if self._queue else None
            self._wake_one_thread()
            return attempt

    def _sleep_until_woken(self, wakeup_lock: threading.Lock) -> None:
        """Sleep until another thread wakes this one. Like Condition.wait, this unlocks the pool meanwhile."""
        self._wakeup_locks.append(wakeup_lock)
        self._lock.release()
        # `wakeup_lock` is locked already, so this blocks until the waking thread releases it.
        wakeup_lock.acquire()
        self._lock.acquire()
        # Threads are woken one at a time. This one is awake now, so the next one may be woken.
        self._a_thread_is_waking_up = False

    def _wake_one_thread(self) -> None:
        """Wake one idle thread if attempts are queued. That thread wakes the next one if more are queued.

        A thread that has finished a short attempt also takes another one. So short attempts need few threads, and
        waking a thread for each of them would cost more than the attempt itself.
        """
        if self._queue and self._wakeup_locks and not self._a_thread_is_waking_up:
            self._a_thread_is_waking_up = True
            self._wakeup_locks.pop().release()
