"""Transactions with a time limit, in SQLite or PostgreSQL. Errors of the database become Unready."""

import sqlite3
import threading
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any
from urllib.parse import unquote

import sqlalchemy as sa

from common.domain.errors import BadSetting, Unready

WRITERS_LOCK = 0x647473
"""The advisory lock that writers take in PostgreSQL: "dts". SQLite has one writer anyway."""
_OVERDUE_WRITERS = f"""
    SELECT pid FROM pg_locks JOIN pg_stat_activity USING (pid)
    WHERE locktype = 'advisory' AND classid = {WRITERS_LOCK} AND objsubid = 2
        AND datname = current_database() AND usename = current_user
        AND xact_start + objid::bigint * interval '1 millisecond' < clock_timestamp()
"""  # noqa: S608  it has only a constant
"""Each writer publishes its time limit as `objid`, the second key of a shared advisory lock."""
POOL_SIZE = 8
CACHED_STATEMENTS = 32
"""For each connection to SQLite. Each size of a batch has its own statements, which take up to 0.5 MB together."""
NEWER_SQLITE = (
    "install dts with a Python that has a newer SQLite, like those of uv, or use PostgreSQL (DTS_ARCHIVE_URL)"
)
_FORMS = "write sqlite:////path/to/archive.db or postgresql://USER:PASSWORD@HOST/DATABASE"
_SEVERAL_HOSTS = "postgresql://USER:PASSWORD@/DATABASE?host=A:5432&host=B:5432&target_session_attrs=read-write"
_READ_ONLY = "25006"
"""The SQLSTATE with which a standby refuses a write."""
_ADVICE = {
    "root certificate file": "in DTS_ARCHIVE_URL, sslrootcert=FILE names the file of the root CA",
    "certificate verify failed": "sslrootcert in DTS_ARCHIVE_URL must name a file with the root CA. "
    "For PostgreSQL, the issuing CA is not enough",
}
"""By a part of libpq's message, because a failure to connect has no SQLSTATE."""
_CREATING = threading.Lock()
_PRAGMAS = (
    "journal_mode = WAL",
    # Redis deletes what was committed here, so a commit must survive a power cut.
    "synchronous = FULL",
    "foreign_keys = ON",
    "journal_size_limit = 67108864",
    "temp_store = MEMORY",
)


class Connections:
    """A pool of connections, which are opened when they are needed. Thread-safe. Raises BadSetting for a bad URL."""

    def __init__(self, url: str, timeout: float) -> None:
        self._timeout, self._writer = timeout, threading.Lock()
        self._url = _parsed(url)
        self.path = Path(self._url.database or "") if self._url.get_backend_name() == "sqlite" else None
        """The file of SQLite."""
        self.name = str(self.path or self._url.set(drivername="postgresql", query={}).render_as_string())
        """Where the database is, without a password."""
        options: dict[str, Any] = {"pool_size": POOL_SIZE, "max_overflow": POOL_SIZE, "pool_timeout": timeout}
        # Errors must not show the values of tasks.
        options |= {"hide_parameters": True, "pool_use_lifo": True, "poolclass": sa.QueuePool}
        try:
            self.engine = sa.create_engine(self._url, **options)
        except ImportError:
            raise BadSetting(
                "DTS_ARCHIVE_URL names PostgreSQL, but psycopg is missing; install dts-scheduler[postgres]"
            ) from None
        sa.event.listen(self.engine, "do_connect", self._connect)
        sa.event.listen(self.engine, "handle_error", _drop_pool_if_read_only)

    @contextmanager
    def transaction(self, *, write: bool, timeout: float | None = None) -> Iterator[sa.Connection]:
        """Read one snapshot, or write as the only writer. It commits at the end, and fails after `timeout` seconds."""
        seconds = timeout or self._timeout
        deadline = time.monotonic() + seconds
        # SQLite's own waiting polls, so a busy thread could starve another one.
        if write and not self._writer.acquire(timeout=seconds):
            raise Unready(f"the archive's database {self.name} is busy with other writes; try again later")
        try:
            with self._begin(write, deadline) as connection:
                yield connection
                connection.commit()
        except (sa.exc.DBAPIError, sa.exc.TimeoutError, sqlite3.Error) as error:
            raise self._unavailable(error, seconds if time.monotonic() >= deadline else None) from None
        finally:
            if write:
                self._writer.release()

    def close(self) -> None:
        self.engine.dispose()

    @contextmanager
    def _begin(self, write: bool, deadline: float) -> Iterator[sa.Connection]:
        for last in (False, True):
            with self.engine.connect() as connection:
                driver: Any = connection.connection.driver_connection
                try:
                    (_begin_sqlite if self.path else _begin_postgres)(connection, write, deadline)
                except sa.exc.DBAPIError as error:
                    # The server has closed a connection of the pool, for example at a restart.
                    if error.connection_invalidated and not last and time.monotonic() < deadline:
                        continue
                    raise
                try:
                    yield connection
                finally:
                    if self.path and not connection.invalidated:
                        driver.set_progress_handler(None, 0)
                return

    def _connect(self, _dialect: object, _record: object, _args: object, params: dict[str, Any]) -> Any:
        if self.path:
            return _open_sqlite(self.path, self._timeout)
        from stage5_ops.history.archive.sql.postgres import connect

        return connect(params, self._timeout)

    def _unavailable(self, error: Exception, waited: float | None) -> Unready:
        start = f"the archive's database {self.name}"
        if waited or isinstance(error, sa.exc.TimeoutError):
            return Unready(f"{start} did not answer within {waited or self._timeout:g} s; check its load")
        cause = _cause(error)
        if _is_read_only(getattr(error, "orig", error)):
            return Unready(f"{start} is read-only: {cause}; DTS_ARCHIVE_URL must lead to the primary")
        if "disk is full" in cause or "No space left" in cause:
            return Unready(f"{start} is full: {cause}; free some space on its disk")
        for sign, advice in _ADVICE.items():
            if sign in cause:
                return Unready(f"{start} is unavailable: {cause.rstrip('.')}; {advice}")
        return Unready(f"{start} is unavailable: {cause}")


def _is_read_only(error: BaseException) -> bool:
    return getattr(error, "sqlstate", None) == _READ_ONLY


def _drop_pool_if_read_only(context: sa.engine.ExceptionContext) -> None:
    """After a failover, open connections stay with the old primary. Only new ones follow the address to the new one."""
    if _is_read_only(context.original_exception):
        context.is_disconnect = True


def _cause(error: Exception) -> str:
    """Return the driver's message in one line."""
    original = getattr(error, "orig", error)
    text = str(original).strip()
    if getattr(error, "statement", None) or getattr(original, "sqlstate", None):
        # Further lines can quote a row.
        return text.partition("\n")[0]
    # If connecting has failed, they have libpq's advice.
    return "; ".join(line.strip() for line in text.splitlines())


def _parsed(text: str) -> sa.URL:
    try:
        url = sa.make_url(text)
    except sa.exc.ArgumentError, ValueError:
        hosts = f". Name several hosts like {_SEVERAL_HOSTS}"
        raise BadSetting(f"DTS_ARCHIVE_URL is not a valid URL; {_FORMS}{hosts if ',' in text else ''}") from None
    if url.drivername == "sqlite" and url.database and url.database != ":memory:" and not (url.host or url.query):
        # SQLAlchemy decodes the path only from 2.1 on.
        return url.set(database=unquote(text.partition(":///")[2]))
    # An @ in the password would make the rest of it a part of the host, which messages show.
    if url.drivername in ("postgresql", "postgres", "postgresql+psycopg") and "@" not in f"{url.host}{url.database}":
        return url.set(drivername="postgresql+psycopg")
    raise BadSetting(f"DTS_ARCHIVE_URL is not a valid URL; {_FORMS}, with %40 for an @ in the password")


def _create_private(path: Path) -> None:
    try:
        path.parent.mkdir(0o700, parents=True, exist_ok=True)
        # SQLite gives its other files the mode of this one. Closing a file drops all locks that this process has on
        # it, so an existing one is not opened, and no thread connects before the new one is closed.
        with _CREATING:
            path.touch(0o600, exist_ok=False)
    except FileExistsError:
        return
    except OSError as error:
        raise sqlite3.OperationalError(error.strerror) from None


def sqlite_problem() -> str:
    """Return why the SQLite of this Python can't keep an archive, or ''."""
    with closing(sqlite3.connect(":memory:")) as connection:
        try:
            connection.execute("CREATE VIRTUAL TABLE probe USING fts5(text, tokenize=trigram)")
        except sqlite3.OperationalError as error:
            return f"dts needs SQLite 3.34 or newer with FTS5, but this Python has {sqlite3.sqlite_version} ({error})"
    return ""


def _open_sqlite(path: Path, timeout: float) -> sqlite3.Connection:
    if problem := sqlite_problem():
        raise sqlite3.NotSupportedError(f"{problem}; {NEWER_SQLITE}")
    _create_private(path)
    connection = sqlite3.connect(
        path, timeout=timeout, isolation_level=None, check_same_thread=False, cached_statements=CACHED_STATEMENTS
    )
    deadline = time.monotonic() + timeout
    while True:
        try:
            for pragma in _PRAGMAS:
                connection.execute(f"PRAGMA {pragma}")
        except sqlite3.Error as error:
            # The switch to WAL does not wait for another process that does the same.
            if error.sqlite_errorcode & 0xFF != sqlite3.SQLITE_BUSY or time.monotonic() > deadline:
                connection.close()
                raise
            threading.Event().wait(0.01)
        else:
            return connection


def _begin_sqlite(connection: sa.Connection, write: bool, deadline: float) -> None:
    driver: Any = connection.connection.driver_connection
    driver.execute(f"PRAGMA busy_timeout = {_remaining_ms(deadline)}")
    connection.exec_driver_sql("BEGIN IMMEDIATE" if write else "BEGIN")
    # Each call has to wait for the GIL, so they are rare.
    driver.set_progress_handler(lambda: time.monotonic() > deadline, 500_000)


def _begin_postgres(connection: sa.Connection, write: bool, deadline: float) -> None:
    driver: Any = connection.connection.driver_connection
    driver.deadline, limit = deadline, _remaining_ms(deadline)
    commands = [
        f"SET TRANSACTION ISOLATION LEVEL {'READ COMMITTED' if write else 'REPEATABLE READ, READ ONLY'}",
        f"SET LOCAL statement_timeout = {limit}",
        # A frozen manager must not keep its transaction open.
        f"SET LOCAL idle_in_transaction_session_timeout = {limit}",
        "SET LOCAL jit = off",
    ]
    if write:
        commands += [
            "SELECT set_config('synchronous_commit', 'on', true) WHERE current_setting('synchronous_commit') = 'off'",
            f"SELECT pg_advisory_xact_lock_shared({WRITERS_LOCK}, {limit})",
        ]
    connection.exec_driver_sql("; ".join(commands))
    if write:
        _take_writers_lock(connection)


def _take_writers_lock(connection: sa.Connection) -> None:
    """Wait for the lock. If its holder has exceeded its own time limit, end that session first.

    PostgreSQL's timeouts don't run while it waits for the rest of a pipeline, which psycopg uses for several rows.
    So a manager that freezes or loses its network at that moment would keep the lock for hours.
    """
    if connection.exec_driver_sql(f"SELECT pg_try_advisory_xact_lock({WRITERS_LOCK})").scalar():
        return
    # A separate statement, so that ordinary waiting needs no permission to end sessions.
    for pid in connection.exec_driver_sql(_OVERDUE_WRITERS).scalars().all():
        connection.execute(sa.select(sa.func.pg_terminate_backend(pid)))
    connection.exec_driver_sql(f"SELECT pg_advisory_xact_lock({WRITERS_LOCK})")


def _remaining_ms(deadline: float) -> int:
    return max(1, min(int((deadline - time.monotonic()) * 1000) + 1, 2**31 - 1))
