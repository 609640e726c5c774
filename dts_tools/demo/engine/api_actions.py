"""Acts that send requests to the REST API, and calls to task-managers that must be refused."""

import contextlib
import json
import shlex
import threading
from collections.abc import Iterable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass, replace
from http import HTTPStatus
from http.client import HTTPException
from typing import Any
from urllib.error import HTTPError
from urllib.request import Request

from common.domain.errors import Unavailable
from common.rpc.connections import RpcConnection
from common.rpc.providers import TASK_MANAGER, provider_addresses, provider_group
from dts_tools.demo.engine.actions import InjectFault
from dts_tools.demo.engine.api_endpoint import ApiEndpoint
from dts_tools.demo.engine.names import ScenarioNames
from dts_tools.demo.engine.responses import RecordedResponse
from dts_tools.demo.engine.scenario import Disrupt, Do
from dts_tools.demo.engine.slow_machine import wait_until
from dts_tools.demo.engine.worlds import World
from dts_tools.lab.errors import WrongState
from dts_tools.lab.http import open_url
from dts_tools.lab.until import WaitTimeout

WITHIN = 15.0
"""The time limit for an answer, in seconds."""
RETRIES = 4
"""So many retries take curl about as long: it waits 1, 2, 4 and 8 seconds."""
FEW = 5
"""How many requests are sent at once in the background."""
URL = '"$DTS_API_URL{path}"'
LET_IN = "-H 'Authorization: Bearer '\"$DTS_API_TOKEN\""
JSON = "'Content-Type: application/json'"


@dataclass(frozen=True, slots=True)
class SendRequest:
    """Sends a request, and stores its answer under `name`. `{task}` in the path is the id of `task`.

    With `times`, the same request is sent so often at once.
    """

    name: str
    method: str
    path: str
    task: str = ""
    body: Mapping[str, Any] | None = None
    times: int = 1
    token: bool = True
    """Whether it has a token."""
    patient: bool = False
    """Whether it is repeated while the answer is 503. The API finds a new task-manager a moment after it registers."""

    def command(self, names: ScenarioNames) -> str:
        outgoing = curl(self.method, self._path(names), _body(self.body, names, self.task))
        outgoing = outgoing if self.token else outgoing.replace(f" {LET_IN}", "")
        outgoing = outgoing.replace("curl -s", f"curl -s --retry {RETRIES}", 1) if self.patient else outgoing
        return f"for i in $(seq {self.times}); do {outgoing} & done" if self.times > 1 else outgoing

    def perform(self, world: World, names: ScenarioNames) -> None:
        names.answers.ask(self.name, self.command(names))
        endpoint = _endpoint(world) if self.token else replace(_endpoint(world), token="")
        outgoing = _Request(self.method, self._path(names), _body(self.body, names, self.task))
        with ThreadPoolExecutor(self.times) as threads:
            for answer in threads.map(lambda one: self._send(endpoint, one), [outgoing] * self.times):
                names.answers.note(self.name, answer)

    def _send(self, endpoint: ApiEndpoint, outgoing: _Request) -> RecordedResponse:
        answers: list[RecordedResponse] = []

        def served() -> bool:
            answers.append(_request(endpoint, outgoing))
            return not self.patient or answers[-1].status != HTTPStatus.SERVICE_UNAVAILABLE

        # The claim about the answer reports a 503 that remains.
        with contextlib.suppress(WaitTimeout):
            wait_until(served, WITHIN)
        return answers[-1]

    def _path(self, names: ScenarioNames) -> str:
        return self.path.format(task=names.id(self.task)) if self.task else self.path


@dataclass(frozen=True, slots=True)
class SubmitInBackground:
    """Submits the tasks `<name>-1`, `<name>-2` and so on in the background, while the scenario continues."""

    name: str
    content: str
    times: int
    first: int = 1
    """The number of the first task."""

    @property
    def tasks(self) -> list[str]:
        """Return the names of the tasks."""
        return [f"{self.name}-{number}" for number in range(self.first, self.first + self.times)]

    def around(self, fault: InjectFault) -> tuple[Do, Disrupt, Do]:
        """Return steps that submit half of the tasks before a fault, and the others after it.

        A demo may pause before a fault for longer than all tasks take.
        """
        half = self.times // 2
        later = replace(self, first=self.first + half, times=self.times - half)
        return Do(replace(self, times=half)), Disrupt(fault), Do(later)

    def command(self, names: ScenarioNames) -> str:
        body = json.dumps({"taskId": names.id(f"{self.name}-$i"), "content": self.content})
        outgoing = curl("POST", "/api/v1/tasks", "").replace("-d ''", f"-d {json.dumps(body)}")
        return f"for i in $(seq {self.first} {self.first + self.times - 1}); do {outgoing}; done &"

    def perform(self, world: World, names: ScenarioNames) -> None:
        """Start the requests. Returns when the first ones are answered."""
        names.answers.ask(self.name, self.command(names))
        bodies = iter([json.dumps({"taskId": names.id(task), "content": self.content}) for task in self.tasks])
        lock, endpoint = threading.Lock(), _endpoint(world)
        enough = self.first - 1 + min(FEW, self.times)
        for _ in range(FEW):
            threading.Thread(target=self._submit, args=(endpoint, names, _shared(bodies, lock)), daemon=True).start()
        try:
            wait_until(lambda: len(names.answers.to(self.name)) >= enough, WITHIN)
        except WaitTimeout as late:
            raise Unavailable("the API does not answer") from late

    def _submit(self, endpoint: ApiEndpoint, names: ScenarioNames, bodies: Iterable[str]) -> None:
        for body in bodies:
            names.answers.note(self.name, _request(endpoint, _Request("POST", "/api/v1/tasks", body)))


@dataclass(frozen=True, slots=True)
class RequestStart:
    """Asks a task-manager by RPC whether a boot that has ended may start a task."""

    name: str
    task: str

    def command(self, names: ScenarioNames) -> str:
        outgoing = {"attempts": [[names.id(self.task), 1]], "agent": "agent-1", "boot": "long-gone"}
        return f"python -m stage4_api ask {names.manager_address()} start {shlex.quote(json.dumps(outgoing))}"

    def perform(self, world: World, names: ScenarioNames) -> None:
        found = world.registry.members(provider_group(TASK_MANAGER)) if world.registry else {}
        addresses = provider_addresses(found)
        if not addresses:
            raise WrongState("no task-manager answers calls here")
        names.answers.ask(self.name, self.command(names))
        outgoing = {"attempts": [[names.id(self.task), 1]], "agent": "agent-1", "boot": "long-gone"}
        with closing(RpcConnection(addresses[0], world.api.rpc_secret, TASK_MANAGER, WITHIN)) as line:
            ((answer, _),) = line.call("start", outgoing, WITHIN)
        names.answers.note(self.name, RecordedResponse(answer))


@dataclass(frozen=True, slots=True)
class CallWithWrongSecret:
    """Calls a task-manager without the right secret."""

    name: str

    def command(self, names: ScenarioNames) -> str:
        return f"DTS_RPC_SECRET=guessed python -m stage4_api ask {names.manager_address()} counts"

    def perform(self, world: World, names: ScenarioNames) -> None:
        names.answers.ask(self.name, self.command(names))
        found = world.registry.members(provider_group(TASK_MANAGER)) if world.registry else {}
        for address in provider_addresses(found)[:1]:
            # A task-manager that can't be reached has refused nobody: this raises Unavailable then.
            RpcConnection(address, world.api.rpc_secret, TASK_MANAGER, WITHIN).close()
            try:
                with closing(RpcConnection(address, "guessed", TASK_MANAGER, WITHIN)):
                    names.answers.note(self.name, RecordedResponse("heard"))
            except Unavailable:
                names.answers.note(self.name, RecordedResponse("refused"))


def curl(method: str, path: str, body: str | None = None) -> str:
    """Return the command line for a request."""
    how = "" if method == "GET" else f" -X {method}"
    data = "" if body is None else f" -H {JSON} -d {shlex.quote(body)}"
    return f"curl -s{how} {URL.format(path=path)} {LET_IN}{data}"


def _endpoint(world: World) -> ApiEndpoint:
    if not world.api.url:
        raise WrongState("there is no REST API here: DTS_API_URL is not set")
    return world.api


def _body(body: Mapping[str, Any] | None, names: ScenarioNames, task: str) -> str | None:
    if body is None:
        return None
    own = names.id(task) if task else ""
    payload = {name: own if value == "{task}" else value for name, value in body.items()}
    return json.dumps(payload, ensure_ascii=False)


def _shared(bodies: Iterator[str], lock: threading.Lock) -> Iterator[str]:
    """Returns each item once, to any thread."""
    while True:
        with lock:
            body = next(bodies, None)
        if body is None:
            return
        yield body


@dataclass(frozen=True, slots=True)
class _Request:
    method: str
    path: str
    body: str | None


def _request(endpoint: ApiEndpoint, outgoing: _Request) -> RecordedResponse:
    data = None if outgoing.body is None else outgoing.body.encode()
    request = Request(f"{endpoint.url}{outgoing.path}", method=outgoing.method, data=data)  # noqa: S310
    if endpoint.token:
        request.add_header("Authorization", f"Bearer {endpoint.token}")
    if data is not None:
        request.add_header("Content-Type", "application/json")
    try:
        with open_url(request, timeout=WITHIN) as answer:
            answered = RecordedResponse(answer.status, _parsed(answer.read()))
    except HTTPError as refusal:
        with refusal:
            answered = RecordedResponse(refusal.code, _parsed(refusal.read()))
    except OSError, HTTPException:
        answered = RecordedResponse(0)
    return answered


def _parsed(raw: bytes) -> Mapping[str, Any]:
    try:
        read = json.loads(raw)
    except ValueError:
        return {}
    return read if isinstance(read, dict) else {"items": read}
