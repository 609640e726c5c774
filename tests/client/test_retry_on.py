"""`retry_on` with the exceptions that real libraries raise."""

import asyncio
import json
import socket
from collections.abc import Callable, Iterator
from pathlib import Path
from urllib.request import urlopen

import psycopg
import pytest
import redis
import requests
import urllib3
from django.db import OperationalError

from dts_client.outcomes import raised
from dts_tools.lab.ports import LOOPBACK


class MayBeChargedError(Exception):
    pass


async def in_group(port: int) -> None:
    async with asyncio.TaskGroup() as group:
        group.create_task(asyncio.open_connection(LOOPBACK, port))
        group.create_task(asyncio.to_thread(CALLS["urllib"], port))


CALLS: dict[str, Callable[[int], object]] = {
    "requests": lambda port: requests.get(f"http://{LOOPBACK}:{port}", timeout=60),
    "urllib": lambda port: urlopen(f"http://{LOOPBACK}:{port}"),
    "urllib3": lambda port: urllib3.request("GET", f"http://{LOOPBACK}:{port}"),
    "redis": lambda port: redis.Connection(host=LOOPBACK, port=port).connect(),
    "TaskGroup": lambda port: asyncio.run(in_group(port)),
}


@pytest.fixture
def closed_port(monkeypatch: pytest.MonkeyPatch) -> Iterator[int]:
    monkeypatch.setenv("no_proxy", "*")
    with socket.socket() as reserved:
        reserved.bind((LOOPBACK, 0))
        yield reserved.getsockname()[1]


def retried(error: BaseException, listed: str = "ConnectionError", function: str = "shop:charge") -> bool:
    return not raised(function, error, [listed])["final"]


@pytest.mark.parametrize("library", CALLS)
def test_a_refused_connection_is_a_connection_error(library: str, closed_port: int) -> None:
    with pytest.raises(Exception, match=r"refused|TaskGroup") as caught:
        CALLS[library](closed_port)
    assert (retried(caught.value), retried(caught.value, "KeyError")) == (True, False)


def test_a_group_is_not_retried_if_it_also_has_another_error() -> None:
    group = ExceptionGroup("", [ConnectionError(), ExceptionGroup("", [KeyError()])])
    assert (retried(group), retried(group, "ExceptionGroup")) == (False, True)


@pytest.mark.parametrize("kind", [MayBeChargedError, RuntimeError, redis.DataError])
def test_an_application_prevents_a_retry_with_its_own_exception(kind: type[Exception]) -> None:
    error = kind()
    error.__cause__ = ConnectionResetError()
    # Here, redis stands for an application that is installed as a package.
    assert not retried(error, function="redis.utils:from_url")


def test_neither_an_error_in_a_handler_nor_one_that_causes_itself_is_retried() -> None:
    error = json.JSONDecodeError("", "", 0)
    error.__context__ = ConnectionError()
    assert not retried(error)
    error.__cause__ = error
    assert not retried(error)


def test_a_library_may_be_installed_in_any_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(urllib3.exceptions, "__file__", str(tmp_path / "urllib3/exceptions.py"))
    error = urllib3.exceptions.ProtocolError("Connection aborted.", ConnectionResetError())
    assert not retried(error)
    (tmp_path / "urllib3-2.0.dist-info").mkdir()
    (tmp_path / "urllib3-2.0.dist-info/WHEEL").touch()
    assert retried(error)


@pytest.mark.parametrize("library", ["urllib", "requests", "urllib3", "psycopg"])
def test_the_example_of_the_manual_retries_a_failure_of_dns(
    library: str, closed_port: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail(*_: object, **__: object) -> None:
        raise socket.gaierror(socket.EAI_AGAIN, "no DNS")

    monkeypatch.setattr(socket, "getaddrinfo", fail)
    with pytest.raises(Exception, match="no DNS") as caught:
        CALLS.get(library, lambda port: psycopg.connect(host="localhost", port=port))(closed_port)
    assert retried(caught.value, "psycopg.OperationalError" if library == "psycopg" else "OSError")


def test_the_settings_of_django_can_name_the_error_of_its_database_as_text() -> None:
    assert retried(OperationalError(), "django.db.OperationalError")
