"""Ties a store to one archive, keeps other task-managers out, and switches the archive off again."""

import json
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

from redis import Redis

from common.domain.errors import BadSetting, Rejected, Unavailable, Unready
from common.domain.status import Answer
from common.features.upgrades.agents import is_of_stage_5
from common.features.upgrades.store import UPGRADE
from common.features.upgrades.versions import ARCHIVE, ARCHIVED_INPUT
from common.redis_client.connect import redis_errors
from common.redis_client.when_full import write_when_full
from common.store.keys import Keys
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from stage5_ops.history.archive.keys import ArchiveKeys
from stage5_ops.history.archive.objects.names import LASTING

if TYPE_CHECKING:
    from stage5_ops.history.archive.opening import Archive

SCRIPTS = "stage5_ops.history.archive.scripts"
STUBS_AT_ONCE = 500
_ADVICE = "or do without it: `dts archive off`. `dts docs archive` explains it"


class OtherArchive(BadSetting):
    """The settings name another archive than the store's."""


def bound_id(redis: Redis, keys: Keys) -> str:
    """Return the id of the store's archive, or ''. Raises Unavailable."""
    with redis_errors():
        return str(redis.get(keys.archive_id) or "")


def check_binding(redis: Redis, keys: Keys, archive: Archive | None) -> None:
    """Raise BadSetting if the store has another archive, or a new one would share its files.

    Does nothing if a server is unavailable.
    """
    with suppress(Unavailable):
        if not (wanted := bound_id(redis, keys)):
            if archive:
                _refuse_foreign_files(archive)
            return
        if archive is None:
            raise BadSetting(
                f"this system has an archive, so each task-manager needs it. "
                f"Set DTS_ARCHIVE_URL and DTS_ARCHIVE_FILES, {_ADVICE}"
            )
        _require_same(wanted, archive.tables.identify()[0])


def bind(redis: Redis, keys: Keys, archive: Archive) -> str:
    """Make this the store's archive, unless it has one, and return its id. From then on, ended tasks are queued.

    Raises BadSetting if the store has another, and Unavailable.
    """
    archive_id = archive.tables.archive_id()
    check_whole(redis, keys, archive)
    write_when_full(redis, "SET", keys.archive_id, archive_id, "NX")
    _require_same(bound_id(redis, keys), archive_id)
    return archive_id


def rebind(redis: Redis, keys: Keys, copy: Archive) -> None:
    """Replace the store's archive by a complete copy of it. Raises Unavailable."""
    with redis_errors():
        redis.set(keys.archive_id, copy.tables.archive_id())


def check_whole(redis: Redis, keys: Keys, archive: Archive) -> None:
    """Raise BadSetting if a move into this archive has not finished. Raises Unavailable.

    If the move has finished, its mark is removed, so that no later move can overwrite the archive.
    """
    if not archive.tables.unfinished_move():
        return
    if bound_id(redis, keys) != archive.tables.archive_id():
        raise OtherArchive(
            f"DTS_ARCHIVE_URL: {archive.tables.connections.name} has only a part of an archive, because a move into "
            "it has not finished. Let the server that began the move finish it, or name an empty database and bucket"
        )
    archive.tables.mark_move(None)


def keep_others_out(redis: Redis, keys: Keys) -> None:
    """Use the feature ARCHIVE, so that no process without it starts. Raises Unready while such a process runs."""
    used = [keys.announced_features, keys.used_features]
    answer, *lacking = Scripts(redis, keys).call("enable", "", used, [ARCHIVE, 1])
    if lacking:
        raise Unready(
            f"these processes are of an earlier stage, or lack DTS_ARCHIVE_URL: {', '.join(sorted(lacking))}. "
            f"Archiving begins when they are replaced. {UPGRADE}"
        )
    if not Answer(answer).done:
        raise Unready("no scheduler or task-manager has announced its features yet")


def let_needed_logs_leave(store: TaskStore) -> bool:
    """Use the feature ARCHIVED_INPUT if all processes have it. Returns whether it is in use. Raises Unavailable.

    Call it only for a crowded store, because earlier releases can't start afterwards.
    """
    if ARCHIVED_INPUT in store.used_features():
        return True
    # An agent of stage 1 would leave all tasks with archived input to other agents, and there may be none.
    if any(lease and not is_of_stage_5(lease) for lease in store.leases(store.agents()).values()):
        return False
    try:
        store.require([ARCHIVED_INPUT], Rejected)
    except Rejected, Unavailable:
        return False
    return True


def switch_off(redis: Redis, keys: Keys) -> bool:
    """Make the store forget its archive, which is not changed. Returns whether it had one. It can be repeated.

    No task-manager with an archive may run, because that would switch it on again.
    """
    own, scripts, archive_id = ArchiveKeys(keys), Scripts(redis, keys, SCRIPTS), bound_id(redis, keys)
    while archive_id and scripts.call("drop_stubs", "", [], [archive_id, "none", STUBS_AT_ONCE]):
        pass
    with redis_errors(), redis.pipeline(transaction=True) as pipe:
        waiting = [str(task_id) for key in (own.queue, own.failed) for task_id in redis.zrange(key, 0, -1)]
        pipe.unlink(*own.fixed, *map(own.late, waiting))
        pipe.srem(keys.used_features, ARCHIVE, ARCHIVED_INPUT)
        pipe.execute()
    return bool(archive_id)


def managers_with_archive(redis: Redis, keys: Keys) -> list[str]:
    """Return the running task-managers that have an archive, like "manager m1". Raises Unavailable."""
    with redis_errors():
        (seconds, _), announced = redis.time(), redis.hgetall(keys.announced_features)
    processes = {str(name): json.loads(text) for name, text in announced.items()}
    return sorted(
        name
        for name, process in processes.items()
        if name.startswith("manager ")
        and process["expires"] > 1000 * seconds
        and ARCHIVE in process["features"].split(",")
    )


def _refuse_foreign_files(archive: Archive) -> None:
    """An archive deletes the files that its database does not name, so a new database needs an unused location."""
    database, location = archive.tables.connections.path, archive.objects.place
    # The files beside a lost SQLite database, as in a data directory, are this system's own.
    if database and database.parent == Path(location).parent:
        return
    # The files are listed first, because another task-manager of this system may begin the archive meanwhile.
    if any(next(archive.objects.list(prefix), None) for prefix in LASTING) and not archive.tables.identify()[0]:
        raise OtherArchive(
            f"DTS_ARCHIVE_FILES: {location} has the files of another archive, which this new one would delete. "
            "Name an empty folder or prefix, or set DTS_ARCHIVE_URL to the database of those files"
        )


def _require_same(wanted: str, found: str) -> None:
    if wanted != found:
        what = f"another one ({found})" if found else "an empty database"
        raise OtherArchive(
            f"DTS_ARCHIVE_URL: this system's archive has the id {wanted}, but this is {what}. "
            f"Use the right one, {_ADVICE}"
        )
