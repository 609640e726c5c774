"""A live view waits only once for a server that does not answer."""

import threading

import pytest

from common.domain.errors import Unavailable
from dts_tools.lab.circuit_breaker import CircuitBreaker


def test_after_a_timeout_reads_fail_at_once_until_the_server_answers(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("dts_tools.lab.circuit_breaker.SLOW", -1)
    breaker = CircuitBreaker()
    thawed = threading.Event()
    readers: list[threading.Thread] = []

    def read() -> bool:
        readers.append(threading.current_thread())
        if len(readers) == 1:
            raise Unavailable("timed out")
        return thawed.wait(60)

    for _ in range(5):
        with pytest.raises(Unavailable, match="timed out"):
            breaker.call(read)
    thawed.set()
    breaker.join()
    assert breaker.call(read)
    assert [reader is threading.current_thread() for reader in readers] == [True, False, True]
