"""ScenarioNames: the ids of a scenario's tasks on a system, and the commands that show them."""

import shlex
from collections.abc import Callable, Sequence
from pathlib import Path
from urllib.parse import urlsplit

from common.store.keys import Keys
from dts_tools.demo.engine.api_endpoint import ApiEndpoint
from dts_tools.demo.engine.responses import ResponseLog
from dts_tools.lab.clients.kafka_commands import consume, consume_next, produce
from dts_tools.lab.ports import LOOPBACK

REDIS_CLI = "redis-cli"
DEFAULT_PORT = 6379
UNKNOWN_MANAGER = '"$MANAGER"'
STATUS_TOPIC, HEARTBEAT_TOPIC = "task-status-update-topic", "agent-heartbeat-topic"
"""The topics in common/queues/kafka/bus.py, without a namespace."""


class ScenarioNames:
    """Converts the short names in a scenario to task ids, keys and commands. Thread-safe.

    `prefix` distinguishes its tasks from others on the same system. `zookeeper`, `kafka` and `door` are the addresses
    of its servers. `client` is the command that talks to Redis, if it is not the one for `redis_url`.
    """

    def __init__(
        self,
        keys: Keys,
        redis_url: str = "",
        prefix: str = "",
        home: Path | None = None,
        *,
        zookeeper: str = "",
        kafka: str = "",
        door: ApiEndpoint | None = None,
        client: str = "",
    ) -> None:
        self.keys, self.zookeeper, self.kafka, self.door = keys, zookeeper, kafka, door or ApiEndpoint()
        self.answers = ResponseLog()
        """The requests to the API and to task-managers so far, with their answers."""
        self.show_page: Callable[[str], object] = lambda _: None
        """Opens a page in a browser. By default it does nothing."""
        self.manager_address: Callable[[], str] = lambda: UNKNOWN_MANAGER
        """Returns the address at which a task-manager answers calls now."""
        self.home = home or Path(".dts")
        self._prefix = prefix
        self._client = client or client_command(redis_url)
        self._ids: dict[str, str] = {}

    def id(self, name: str) -> str:
        """Return the task id for `name`, and add it to `ids`."""
        return self._ids.setdefault(name, f"{self._prefix}{name}")

    @property
    def ids(self) -> Sequence[str]:
        """The ids of all tasks that were used so far."""
        return list(self._ids.values())

    def redis_cli(self, *words: str | int) -> str:
        """Return the command line for a Redis command."""
        return f"{self._client} {shlex.join(map(str, words))}"

    def members(self, group: str) -> str:
        """Return the command line that lists the members of a registry group."""
        if self.zookeeper:
            return f"zkCli.sh -server {self.zookeeper} ls /{group}"
        return self.redis_cli("HGETALL", self.keys.registry(group)[1])

    def waiting_for_managers(self) -> str:
        """Return the command line that shows updates of agents that are not stored yet."""
        if self.kafka:
            return f"kafka-consumer-groups.sh --bootstrap-server {self.kafka} --describe --group task-manager"
        return self.redis_cli("LLEN", self.keys.status_queue)

    def tell_managers(self, text: str) -> str:
        """Return the command line that sends the task-managers an update, like an agent."""
        if self.kafka:
            return f"{produce(STATUS_TOPIC, self.kafka)} <<< {shlex.quote(text)}"
        return self.redis_cli("LPUSH", self.keys.status_queue, text)

    def told_managers(self) -> str:
        """Return the command line that shows all updates."""
        if self.kafka:
            return consume(STATUS_TOPIC, self.kafka)
        return self.redis_cli("LRANGE", self.keys.status_queue, 0, -1)

    def heartbeats(self) -> str:
        """Return the command line that shows heartbeats."""
        if self.kafka:
            return consume_next(HEARTBEAT_TOPIC, self.kafka)
        return self.redis_cli("HGETALL", self.keys.heartbeats)

    def bus_dead(self) -> str:
        """Return the command line that shows dead letters."""
        if self.kafka:
            return consume(f"{STATUS_TOPIC}.dlq", self.kafka)
        return self.redis_cli("LRANGE", self.keys.dead_letters(self.keys.status_queue), 0, -1)

    def leader(self, election: str) -> str:
        """Return the command line that shows the leader."""
        if self.zookeeper:
            return f"zkCli.sh -server {self.zookeeper} ls -s /{election}/election"
        return self.redis_cli("HGETALL", self.keys.election(election))

    def task(self, name: str) -> str:
        """Return the key of the task's hash."""
        return self.keys.task(self.id(name))

    def history(self, name: str) -> str:
        """Return the key of the task's history."""
        return self.keys.history(self.id(name))


def client_command(redis_url: str) -> str:
    """Return the redis-cli command for this server. A URL that may contain a secret is not shown."""
    try:
        url = urlsplit(redis_url)
        port = url.port or DEFAULT_PORT
    except ValueError:
        return f'{REDIS_CLI} -u "$DTS_REDIS_URL"'
    plain = url.scheme == "redis" and "@" not in url.netloc and url.path in ("", "/", "/0") and not url.query
    if redis_url and not (plain and url.hostname in (LOOPBACK, "localhost")):
        return f'{REDIS_CLI} -u "$DTS_REDIS_URL"'
    return REDIS_CLI if port == DEFAULT_PORT else f"{REDIS_CLI} -p {port}"
