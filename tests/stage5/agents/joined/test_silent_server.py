"""A server that does not answer can't keep an attempt beyond the lease."""

import threading
from pathlib import Path

import pytest

from common.domain.needed import NeededResult
from common.domain.result import Reason
from common.executors.needs import NeedsWriter
from stage1_mvp.agent.running_tasks import CancelToken
from tests.support.patience import PATIENCE

pytestmark = pytest.mark.long


def test_a_cancelled_attempt_does_not_wait_for_its_needs(tmp_path: Path) -> None:
    cancelled, over = CancelToken(), threading.Event()

    def unanswered() -> list[NeededResult]:
        cancelled.set(Reason.FENCED)
        assert over.wait(PATIENCE), "the attempt still waits for the answer"
        return []

    assert NeedsWriter(tmp_path, cancelled).write(unanswered) == []
    over.set()
