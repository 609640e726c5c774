"""The calls of a worker share one event loop."""

import socket

import pytest

from tests.common.executors.test_workers import Workers, process_groups, workers

__all__ = ["process_groups", "workers"]

SHOP = """
import asyncio, os

streams = None

async def connect(port):
    global streams
    streams = await asyncio.open_connection("localhost", port)
    return os.getpid()

async def read():
    return (await streams[0].readline()).decode()

def old_style():
    return asyncio.get_event_loop().run_until_complete(asyncio.to_thread(os.getpid))

async def pid():
    return await asyncio.to_thread(os.getpid)

async def leave():
    async def forgotten():
        try:
            await asyncio.Event().wait()
        finally:
            print("cancelled")
    global task
    task = asyncio.create_task(forgotten())
    return os.getpid()
"""
OWN_RUN = "import asyncio; asyncio.run(asyncio.sleep(0))"


@pytest.fixture(autouse=True)
def _shop(workers: Workers) -> None:
    workers.write("shop", SHOP)


def test_an_async_connection_is_kept_whatever_loops_other_calls_use(workers: Workers) -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        pid = workers.call("shop:connect", server.getsockname()[1])
        with server.accept()[0] as peer:
            for between in ("", OWN_RUN, "asyncio.set_event_loop(asyncio.new_event_loop())"):
                assert workers.pid(between) == pid
                peer.sendall(b"row\n")
                assert workers.call("shop:read") == "row\n"


@pytest.mark.parametrize("between", ["", OWN_RUN, "import asyncio; asyncio.get_event_loop().close()"])
def test_get_event_loop_works_after_any_call(workers: Workers, between: str) -> None:
    assert workers.call("shop:pid") == workers.pid(between) == workers.call("shop:old_style")


def test_the_loop_and_the_tasks_of_an_import_stay(workers: Workers) -> None:
    workers.write(
        "early",
        "import asyncio, os\nloop = asyncio.new_event_loop()\nasyncio.set_event_loop(loop)\n"
        "task = loop.create_task(asyncio.Event().wait())\n"
        "async def check():\n assert asyncio.get_running_loop() is loop and not task.done()\n return os.getpid()",
    )
    assert workers.call("early:check") == workers.call("early:check")


def test_an_asyncio_task_ends_with_its_call(workers: Workers) -> None:
    attempt = workers.attempt("shop:leave")
    assert attempt.result(60).returned != workers.pid()
    assert attempt.log == "cancelled\n"
