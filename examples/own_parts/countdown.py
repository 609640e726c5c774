"""An executor: DTS_EXECUTORS='{"COUNTDOWN": "countdown:Countdown"}' dts up 3"""

import time

from common.domain.result import Reason, failure, success


class Countdown:
    """Counts down from the number in the task's content."""

    def run(self, task, cancelled, output):
        if not task.spec.content.isdecimal():
            return failure(Reason.EXECUTOR_ERROR, "the content must be a number, like 3")
        for number in range(int(task.spec.content), 0, -1):
            if cancelled.is_set():
                return failure(Reason.EXECUTOR_ERROR, "stopped")
            output.write(f"{number}\n".encode())
            time.sleep(0.1)
        return success()
