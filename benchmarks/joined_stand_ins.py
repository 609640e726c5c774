"""Idle stand-ins for joined agents: they join, take a lease, renew it and poll, as `dts docs agent-protocol` says."""

import asyncio
import json
import random
import secrets
import ssl
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from itertools import count
from threading import Thread
from typing import Any
from urllib.parse import urlsplit

from common.domain.versions import FIELDS

from dts_tools.lab.until import until
from stage5_ops.base.agent_api.protocol import LONGEST_WAIT, PREFIX, credential_hash

JOINING_AT_ONCE = 8


class Connection:
    """One HTTP connection, which is opened again if the server has closed it."""

    def __init__(self, fleet: "StandIns", credential: str) -> None:
        self._fleet, self._credential = fleet, credential
        self._streams: tuple[asyncio.StreamReader, asyncio.StreamWriter] | None = None

    async def post(self, name: str, body: dict[str, Any]) -> Any:
        """Return the answer. Raises RuntimeError unless its status is 200."""
        try:
            return await self._post(name, json.dumps(body))
        except (OSError, asyncio.IncompleteReadError):
            self.close()
            return await self._post(name, json.dumps(body))

    def close(self) -> None:
        if self._streams:
            self._streams[1].transport.abort()
        self._streams = None

    async def _post(self, name: str, body: str) -> Any:
        fleet = self._fleet
        if self._streams is None:
            fleet.connections += 1
            self._streams = await asyncio.open_connection(fleet.url.hostname, fleet.url.port, ssl=fleet.tls)
        reader, writer = self._streams
        writer.write(
            f"POST {PREFIX}{name} HTTP/1.1\r\nHost: {fleet.url.netloc}\r\nAuthorization: Bearer {self._credential}\r\n"
            f"Content-Type: application/json\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode()
        )
        status, *lines = (await reader.readuntil(b"\r\n\r\n")).decode().lower().splitlines()
        headers = dict(line.split(": ", 1) for line in lines if line)
        answer = await reader.readexactly(int(headers["content-length"]))
        fleet.requests += 1
        if status.split()[1] != "200":
            raise RuntimeError(f"{name}: {answer.decode()}")
        return json.loads(answer)


class StandIns:
    """Many agents in one thread."""

    def __init__(self, url: str, ca: str | None, token: str) -> None:
        self.url, self._token = urlsplit(url), token
        self.tls = ssl.create_default_context(cafile=ca) if self.url.scheme == "https" else None
        self.leased = self.requests = self.connections = 0
        self.errors: list[Exception] = []

    @contextmanager
    def running(self, agents: int) -> Iterator[None]:
        """Run so many during the block, which begins when all have their leases. Raises the first error of one."""
        loop = asyncio.new_event_loop()
        everyone = loop.create_task(self._all(agents))
        thread = Thread(target=loop.run_until_complete, args=(everyone,))
        thread.start()
        try:
            until(lambda: self.errors or self.leased == agents, within=300, what="all leases")
            if not self.errors:
                yield
        finally:
            loop.call_soon_threadsafe(everyone.cancel)
            thread.join()
            loop.close()
        if self.errors:
            raise self.errors[0]

    async def _all(self, agents: int) -> None:
        joining = asyncio.Semaphore(JOINING_AT_ONCE)
        with suppress(asyncio.CancelledError):
            await asyncio.gather(*(self._one(f"idle-{at}", joining) for at in range(agents)), return_exceptions=True)

    async def _one(self, name: str, joining: asyncio.Semaphore) -> None:
        credential, boot = secrets.token_hex(32), secrets.token_hex(13)
        leases, polls = Connection(self, credential), Connection(self, credential)
        try:
            async with joining:
                await leases.post(
                    "join", {"token": self._token, "agent": name, "credentialHash": credential_hash(credential)}
                )
                info = {"slots": 4, "types": ["SHELL"], "fields": FIELDS, "host": name}
                every = (await leases.post("lease", {"boot": boot, "info": info}))["renewEvery"]
            self.leased += 1
            await asyncio.gather(_renew(leases, boot, every), _poll(polls, boot))
        except (OSError, EOFError, RuntimeError) as error:
            self.errors.append(error)
        finally:
            leases.close()
            polls.close()


async def _renew(connection: Connection, boot: str, every: float) -> None:
    # Real agents don't start at the same moment.
    await asyncio.sleep(random.uniform(0, every))  # noqa: TID251  the pause is what is simulated
    for number in count(1):
        beat = {"number": number, "running": 0, "free": 4, "waiting": [], "held": [], "cpu": 0.02, "memory": 0.3}
        await connection.post("renew", {"boot": boot, "heartbeat": beat})
        await asyncio.sleep(every)  # noqa: TID251  the pause is what is simulated


async def _poll(connection: Connection, boot: str) -> None:
    version = (await connection.post("poll", {"boot": boot}))["version"]
    wait = random.uniform(0, LONGEST_WAIT)
    while True:
        version = (await connection.post("poll", {"boot": boot, "version": version, "wait": wait}))["version"]
        wait = LONGEST_WAIT
