"""The rules of `submits`, for the requests that a task makes in the test mode."""

import os
import re
from collections.abc import Mapping
from contextlib import suppress

from dts_client.attempt import check_paths
from dts_client.bundle_cache import select_and_pack
from dts_client.bundle_files import covers
from dts_client.bundle_format import InvalidBundle
from dts_client.environment import api_token
from dts_client.errors import BadSetting, InvalidTask, NotAllowed
from dts_client.http import Document, no_address
from dts_client.inheritance import ONLY_DESCENDANTS
from dts_client.interception import hooks
from dts_client.login import Login, saved_login
from dts_client.testing.calls import current_task
from dts_client.testing.records import Record

_ALLOWED = re.compile(r"POST (tasks:batch|workflows|bundles/.*)|GET (tasks|workflows)/.*")


def asking_parent(records: Mapping[str, Record], route: str, headers: Mapping[str, str]) -> Record | None:
    """Return the task whose attempt's token this request would have on an agent. Raises the same errors."""
    record = records.get(current_task.get())
    if not record or _has_own_login(record.task, headers.get("Authorization", "").removeprefix("Bearer ")):
        return None
    if not record.task["submits"]:
        raise no_address()
    if not _ALLOWED.fullmatch(route):
        raise NotAllowed(ONLY_DESCENDANTS)
    return record


def with_files_of(parent: Document, sent: Document, where: str = "") -> Document:
    """Return a task or workflow with the parent's bundle in place of its own, as on an agent. Raises InvalidTask."""
    if steps := sent.get("tasks"):
        sent = sent | {"tasks": {name: with_files_of(parent, step, f"tasks.{name}.") for name, step in steps.items()}}
    if sent.get("files") == parent["files"] or not (wanted := hooks.selections.get(sent.get("files", ""))):
        return sent
    own = hooks.selections.get(parent["files"])
    try:
        paths = [entry.path.split("/") for entry in select_and_pack(own).entries] if own else []
        check_paths(wanted, lambda parts: any(covers(parts, path) for path in paths))
    except InvalidBundle as error:
        raise InvalidTask(f"{where}files: {error}") from None
    return sent | {"files": parent["files"]}


def _has_own_login(task: Document, token: str) -> bool:
    names = [*task["env"], *task["secrets"], *task["secretFiles"], os.environ.get("DTS_ENV_PASSTHROUGH", "")]
    if any("DTS_API_TOKEN" in name or ("DTS_API_URL" in name and not task["submits"]) for name in names):
        return True
    # A task on an agent has neither the token in the developer's shell nor the saved one.
    of_developer = {"", api_token()}
    with suppress(BadSetting):
        of_developer.add((saved_login() or Login()).token)
    return token not in of_developer
