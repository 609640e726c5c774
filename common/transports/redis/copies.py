"""Waits until replicas have a change before it is confirmed, if the URL asks for it: redis://…?replicas=1.

If a master fails, changes that were not replicated are lost. Replicas receive changes in order. So a change that
was confirmed after a replica had it still exists after a failover to that replica.
https://redis.io/docs/latest/commands/wait/
"""

from collections.abc import Callable, Sequence
from typing import Any
from urllib.parse import parse_qsl, urlencode, urlsplit

from redis import Redis
from redis.exceptions import NoScriptError, ResponseError

from common.domain.errors import Unanswered
from common.transports.redis.direct import Direct

ASKED = "replicas"
MOST = 10
FREQUENT = {"EVALSHA", "BRPOP"}


class Client(Redis):
    """A client with the number of replicas that must confirm its writes."""

    copies = 0
    copied_within = 1.0
    """The time limit for the replicas, in seconds."""

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        self._direct = Direct(self.connection_pool)

    def execute_command(
        self,
        *args: Any,
        after: Sequence[Any] = (),
        meanwhile: Callable[[], object] | None = None,
        **options: Any,
    ) -> Any:
        """Run a command. The most frequent ones skip what redis-py does around each for its own metrics.

        For `after` and `meanwhile`, see Direct.run. Other commands don't call `meanwhile`.
        """
        if args[0] in FREQUENT and not options and not self.connection:
            return self._direct.run(args, after, meanwhile)
        if after:
            super().execute_command(*after)  # type: ignore[no-untyped-call]
        return super().execute_command(*args, **options)  # type: ignore[no-untyped-call]

    def execute_all(self, commands: Sequence[Sequence[Any]]) -> list[Any]:
        """Run commands in one round trip, like a pipeline that converts no answers. See Direct.run_all."""
        return self._direct.run_all(commands)


def copies_in(url: str) -> tuple[str, int]:
    """Return the URL without this option, and the number of replicas. Raises ValueError."""
    parts = urlsplit(url)
    query = parse_qsl(parts.query, keep_blank_values=True)
    asked = [value for name, value in query if name == ASKED]
    if not asked:
        return url, 0
    if not asked[-1].isdigit() or int(asked[-1]) > MOST:
        raise ValueError(f"replicas={asked[-1]} is not a number from 0 to {MOST}")
    return parts._replace(query=urlencode([pair for pair in query if pair[0] != ASKED])).geturl(), int(asked[-1])


def run_script(client: Client, sha: str, text: str, keys: list[str], args: list[Any]) -> Any:
    """Run a script in one round trip, and return its answer when enough replicas have its changes.

    Raises Unanswered if they don't: the changes exist, but would be lost with this server.
    """
    # WAIT covers all earlier writes of this connection, also if the script wrote nothing because it was repeated.
    pipe = client.pipeline(transaction=False)
    pipe.evalsha(sha, len(keys), *keys, *args)
    pipe.wait(client.copies, int(client.copied_within * 1000))
    answer, copies = pipe.execute(raise_on_error=False)
    if isinstance(answer, NoScriptError):
        client.script_load(text)
        return run_script(client, sha, text, keys, args)
    if isinstance(answer, Exception):
        raise answer
    if isinstance(copies, ResponseError) or copies < client.copies:
        _leave(client)
        raise Unanswered(
            f"the change is stored, but {client.copies} of its replicas must confirm it, and {_have(copies)}; "
            "check that they run, and that this server is still the master"
        )
    return answer


def _have(copies: Any) -> str:
    return str(copies) if isinstance(copies, ResponseError) else f"{copies} did"


def _leave(client: Client) -> None:
    """Reconnect, because a master without replicas may have been replaced by another one."""
    doubt = getattr(client.connection_pool, "doubt", None)
    if doubt:
        doubt()
