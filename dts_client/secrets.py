"""Secrets, by the REST API. docs/secrets.md explains them."""

import threading
from collections.abc import Mapping, Sequence
from urllib.parse import urlsplit

from dts_client.errors import BadSetting, Rejected
from dts_client.http import Document, Http
from dts_client.resources import if_found, item_path
from dts_client.tls import is_loopback

PATH, KEY_PATH = "/api/v1/secrets", "/api/v1/secret-key"
ASK_EVERY, MOST_WAITS = 0.5, 20
"""Task-managers that share a key file, or are in a cluster, report a new key within a few seconds."""


class Secrets:
    """Values that tasks get by name; results are dicts as in the API's JSON, never with a value. Thread-safe.

    `secrets` needs the role operator, all others admin. Raises NotAllowed, Refused, Unavailable and Unanswered.
    """

    _http: Http

    def secrets(self) -> list[Document]:
        """Return all secrets, sorted by name: who may use each, its `version`, and `lastUsedAt`."""
        return list(self._http.ask("GET", PATH)["secrets"])

    def put_secret(
        self,
        name: str,
        value: str | None = None,
        *,
        jobs: Sequence[str] | None = None,
        any_task: bool | None = None,
        labels: Mapping[str, str] | None = None,
    ) -> Document:
        """Create a secret, or change what is given. Nothing may use a new one without `jobs` or `any_task`.

        `jobs` are ids or patterns like "report*". Only agents with all `labels` get it. Never sent twice. Raises
        BadSetting, and sends nothing, if the value would cross the network without TLS.
        """
        if isinstance(jobs, str):
            raise Rejected(f"jobs: takes a list, like [{jobs!r}]")
        if value is not None:
            check_confidential(self._http)
        body = {
            "value": value,
            "jobs": None if jobs is None else list(jobs),
            "anyTask": any_task,
            "labels": None if labels is None else dict(labels),
        }
        given = {field: one for field, one in body.items() if one is not None}
        return self._http.ask("PUT", item_path(PATH, name), given, again=False)

    def remove_secret(self, name: str, *, force: bool = False, dry_run: bool = False) -> Document | None:
        """Remove a secret, and return what needs it, like `jobs` and `waitingTasks`; None if it does not exist.

        If there is any, it raises Refused with the code SECRET_IN_USE, unless `force` is true. With `dry_run` it
        answers the same, but removes nothing.
        """
        path = item_path(PATH, name)
        options = {"force": force, "dryRun": dry_run}
        query = [(option, "true") for option, is_set in options.items() if is_set]
        return if_found(lambda: self._http.ask("DELETE", path, query=query, again=False), self.secrets)

    def rotate_secret_key(self) -> Document:
        """Encrypt all secrets with a new key, or go on with a rotation that was interrupted. Blocks for seconds.

        The `state` is done, or waiting: then the task-managers in `lack` need the key file, and you call this again.
        """
        state, waits = self._http.ask("POST", f"{KEY_PATH}:rotate", {}), 0
        while state["state"] != "done" and waits < MOST_WAITS:
            if state["state"] == "waiting":
                waits += 1
                self._http.clock.wait(threading.Event(), ASK_EVERY)
            state = self._http.ask("POST", f"{KEY_PATH}:rotate", {"key": state["key"]})
        return state


def check_confidential(http: Http) -> None:
    """Raise BadSetting unless all addresses of the API use TLS or loopback."""
    for url in (urlsplit(one.strip()) for one in http.urls.split(",") if one.strip()):
        if url.scheme != "https" and not is_loopback(url.hostname or ""):
            raise BadSetting(
                f"the value was not sent, because the connection to {url.hostname} has no TLS. "
                "Use the API's https:// address, or 127.0.0.1 on its machine"
            )
