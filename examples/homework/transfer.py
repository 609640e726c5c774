"""Assignment 2 of README.md. Change this file."""

from uuid import uuid4

from common.contracts import Cancellation, Output
from common.domain.result import Result, success
from common.domain.task import Task
from examples.homework import banks


class Transfer:
    """Moves money, for a task with a content like `ann bob 30`. As it is, it works only if nothing goes wrong."""

    def run(self, task: Task, cancelled: Cancellation, output: Output) -> Result:
        payer, payee, amount = str(task.spec.content).split()
        banks.book(uuid4().hex, payer, -int(amount))
        banks.book(uuid4().hex, payee, int(amount))
        return success()
