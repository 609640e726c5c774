import select
import threading

import pytest

from common.domain.result import Reason
from stage1_mvp.agent.running_tasks import CancelToken
from tests.common.executors.conftest import open_descriptors


def readable(fd: int) -> bool:
    return bool(select.select([fd], [], [], 0)[0])


def test_the_first_reason_stays() -> None:
    token = CancelToken()
    assert (token.is_set(), token.reason) == (False, "")
    token.set(Reason.CANCELLED)
    token.set(Reason.AGENT_STOPPED)
    assert (token.is_set(), token.reason) == (True, "CANCELLED")


def test_its_descriptor_becomes_readable_when_it_is_set_and_stays_readable() -> None:
    token = CancelToken()
    fd = token.fileno()
    assert fd == token.fileno()
    assert not readable(fd)
    token.set(Reason.CANCELLED)
    assert readable(fd)
    assert readable(fd)
    token.close()


def test_a_descriptor_requested_after_it_was_set_is_readable() -> None:
    token = CancelToken()
    token.set(Reason.CANCELLED)
    assert readable(token.fileno())
    token.close()


def test_without_a_wait_no_descriptor_is_opened() -> None:
    before = open_descriptors()
    token = CancelToken()
    token.set(Reason.CANCELLED)
    assert open_descriptors() <= before


def test_closing_releases_all_descriptors_and_can_be_repeated() -> None:
    before = open_descriptors()
    token = CancelToken()
    token.fileno()
    token.close()
    token.close()
    token.set(Reason.CANCELLED)
    assert open_descriptors() <= before
    with pytest.raises(ValueError, match="its attempt is over"):
        token.fileno()


def test_many_threads_can_set_it_while_another_closes_it() -> None:
    for _ in range(50):
        token = CancelToken()
        token.fileno()
        reasons = [Reason.CANCELLED, Reason.AGENT_STOPPED] * 4
        threads = [threading.Thread(target=token.set, args=(reason,)) for reason in reasons]
        threads.append(threading.Thread(target=token.close))
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        assert token.is_set()
