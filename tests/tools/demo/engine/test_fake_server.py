"""The fake Redis of a stage in one process, and that of the tests, have one database for all threads."""

import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import pytest
from fakeredis._core import Database
from redis import Redis

from dts_tools.demo.engine.in_process import network
from tests.support import servers


@pytest.mark.parametrize(
    "create_server",
    [lambda: network.RedisLink(network.FakeRedisServer()), servers.FakeRedisServer],
    ids=["stage", "tests"],
)
def test_a_client_that_is_overtaken_in_its_first_connection_sees_the_other_ones_data(
    create_server: Callable[[], network.RedisLink | servers.FakeRedisServer], monkeypatch: pytest.MonkeyPatch
) -> None:
    server = create_server()
    slow, quick = server.client(), server.client()
    slow_has_begun, quick_has_written = threading.Event(), threading.Event()
    create_database = Database.__init__

    def create_first_database_slowly(*args: object, **options: object) -> None:
        if not slow_has_begun.is_set():
            slow_has_begun.set()
            assert quick_has_written.wait(30)
        create_database(*args, **options)  # type: ignore[arg-type]

    def connect(client: Redis) -> None:
        client.ping()
        slow_has_begun.set()

    monkeypatch.setattr(Database, "__init__", create_first_database_slowly)
    with ThreadPoolExecutor() as pool:
        connected = pool.submit(connect, slow)
        assert slow_has_begun.wait(30)
        quick.set("greeting", "hello")
        quick_has_written.set()
        connected.result()
    assert slow.get("greeting") == "hello"
