"""The schema and its migrations, and what happens when a database is busy, full, frozen or restarted."""

import stat
import subprocess
import sys
from collections.abc import Callable, Mapping
from contextlib import closing, suppress
from pathlib import Path

import pytest
import sqlalchemy as sa
from alembic.autogenerate import compare_metadata
from alembic.runtime.migration import MigrationContext
from alembic.script import ScriptDirectory

from common.domain.errors import BadSetting, Unavailable
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.until import until
from stage5_ops.history.archive.opening import Archive
from stage5_ops.history.archive.sql import migrations
from stage5_ops.history.archive.sql.database import ArchiveDatabase
from stage5_ops.history.archive.sql.records import ArchivedOutput
from stage5_ops.history.archive.sql.schema import metadata
from tests.stage5.history.archive.sql.made import task
from tests.support.archives import archive_variables

pytestmark = pytest.mark.long

DERIVED = ("task_names", "output_texts_index", "run_totals")
"""What only the migration creates: the database fills these itself."""
ENDLESS = sa.text("WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT 1 FROM n) SELECT count(*) FROM n")


def test_the_check_of_doctor_leaves_no_task(archive: Archive) -> None:
    archive.tables.prepare()
    archive.tables.check_storing()
    assert archive.tables.totals() == {}


def test_the_migrations_create_the_declared_schema(archive: Archive) -> None:
    assert archive.tables.identify() == ("", "")
    options = {
        "version_table": migrations.VERSION_TABLE,
        "include_name": lambda name, *_: not (name or "").startswith(DERIVED),
    }
    with archive.tables.reading() as connection:
        assert compare_metadata(MigrationContext.configure(connection, opts=options), metadata) == []
        # Alembic does not compare primary keys.
        for name, table in metadata.tables.items():
            assert (
                sa.inspect(connection).get_pk_constraint(name)["constrained_columns"]
                == table.primary_key.columns.keys()
            )
    scripts = ScriptDirectory(Path(migrations.__file__).parent).walk_revisions()
    assert tuple(script.revision for script in scripts)[::-1] == migrations.VERSIONS
    assert archive.tables.identify() == (archive.tables.archive_id(), migrations.VERSIONS[-1])


def test_a_newer_schema_is_refused(archive: Archive, archive_settings: Mapping[str, str]) -> None:
    with archive.tables.writing() as connection:
        connection.execute(sa.text("UPDATE dts_schema_version SET version_num = '9999'"))
    with closing(ArchiveDatabase(archive_settings["DTS_ARCHIVE_URL"])) as starting:
        with pytest.raises(BadSetting, match=r"has the schema 9999.*upgrade dts"):
            starting.totals()
        # A manager that was running already must not write rows of the old form either.
        with pytest.raises(BadSetting, match="has the schema 9999"):
            archive.tables.store([task("a")])


def test_a_failed_migration_leaves_nothing_and_foreign_tables_are_refused(
    archive: Archive, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(migrations, "id_of", lambda _: 1 / 0)
    with pytest.raises(ZeroDivisionError):
        archive.tables.prepare()
    with archive.tables.connections.transaction(write=True) as connection:
        assert sa.inspect(connection).get_table_names() == []
        connection.execute(sa.text("CREATE TABLE tasks (title TEXT)"))
    with pytest.raises(BadSetting, match="a table 'tasks' of another program"):
        archive.tables.prepare()


def test_readers_do_not_wait_for_a_writer_and_all_waiting_ends(
    archive: Archive, archive_settings: Mapping[str, str]
) -> None:
    archive.tables.store([task("a")])
    with closing(ArchiveDatabase(archive_settings["DTS_ARCHIVE_URL"], timeout=60)) as other:
        with archive.tables.writing(timeout=60) as connection:
            connection.execute(sa.text("DELETE FROM tasks"))
            assert other.newest(["a"])
            with pytest.raises(Unavailable, match=r"within 0\.1 s"), other.writing(timeout=0.1):
                pass
        with pytest.raises(Unavailable, match=r"within 0\.1 s"), other.reading(timeout=0.1) as connection:
            connection.execute(ENDLESS)
        assert not other.newest(["a"])


@pytest.mark.parametrize("archive_settings", ["postgres"], indirect=True)
def test_a_writer_that_freezes_among_its_rows_loses_the_lock(
    archive: Archive, archive_settings: Mapping[str, str]
) -> None:
    archive.tables.store([task("a")])
    with closing(ArchiveDatabase(archive_settings["DTS_ARCHIVE_URL"], timeout=2)) as other:

        def other_can_write() -> bool:
            with suppress(Unavailable):
                other.store([task("b")])
            return bool(other.newest(["b"]))

        with suppress(Unavailable), archive.tables.writing(timeout=2) as connection:
            # Like psycopg when it has sent some of several rows. No timeout of PostgreSQL runs now.
            raw = connection.connection.driver_connection.pgconn
            raw.enter_pipeline_mode()
            raw.send_query_params(b"DELETE FROM tasks", None)
            raw.send_flush_request()
            raw.flush()
            until(other_can_write, within=30)
        assert other.totals() == {"SUCCESS": 2}


@pytest.mark.parametrize("archive_settings", ["postgres"], indirect=True)
def test_a_user_who_may_not_end_sessions_still_waits_for_a_writer(
    archive: Archive, archive_settings: Mapping[str, str]
) -> None:
    url = sa.make_url(archive_settings["DTS_ARCHIVE_URL"])
    # Roles belong to the whole server, and the name of this database is unique.
    user = url.set(username=url.database, password="plain")
    with archive.tables.writing() as connection:
        connection.exec_driver_sql(f"CREATE ROLE {user.username} LOGIN PASSWORD 'plain'")
        connection.exec_driver_sql("REVOKE EXECUTE ON FUNCTION pg_terminate_backend FROM PUBLIC")
    with (
        closing(ArchiveDatabase(user.render_as_string(hide_password=False))) as other,
        archive.tables.writing(timeout=60),
        pytest.raises(Unavailable, match="did not answer within 1 s"),
        other.connections.transaction(write=True, timeout=1),
    ):
        pass


def test_sqlite_is_private_and_durable_and_survives_a_full_disk(tmp_path: Path) -> None:
    with closing(ArchiveDatabase(f"sqlite:///{tmp_path}/new/archive.db")) as database:
        database.store([task("a")])
        modes = {one.name: stat.S_IMODE(one.stat().st_mode) for one in tmp_path.rglob("*")}
        assert modes == {"new": 0o700, "archive.db": 0o600, "archive.db-wal": 0o600, "archive.db-shm": 0o600}
        with database.reading() as connection:
            assert connection.scalar(sa.text("PRAGMA synchronous")) == 2
            connection.execute(sa.text("PRAGMA max_page_count = 1"))
        large = [task("b"), task("c", outputs=(ArchivedOutput(1, 1, "", bytes(100_000)),))]
        with pytest.raises(Unavailable, match=r"is full.*free some space"):
            database.store(large)
        assert database.totals() == {"SUCCESS": 1}
        with database.reading() as connection:
            connection.execute(sa.text("PRAGMA max_page_count = 100000"))
        database.store(large)
        assert database.totals() == {"SUCCESS": 3}


@pytest.mark.parametrize(
    "url", ["mysql://u:hunter2@localhost/d", "postgresql://u:x@hunter2@localhost/d", "hunter2", "sqlite://"]
)
def test_a_bad_url_is_refused_without_showing_it(url: str) -> None:
    with pytest.raises(BadSetting, match="not a valid URL; write sqlite") as refused:
        ArchiveDatabase(url)
    assert "hunter2" not in str(refused.value)


def test_the_first_migration_logs_nothing_of_alembic(tmp_path: Path) -> None:
    program = (
        "import logging, sys; logging.basicConfig(level='INFO');"
        "from stage5_ops.history.archive.sql.database import ArchiveDatabase as A; A(sys.argv[1]).prepare();"
        "assert 'alembic' in sys.modules"
    )
    command = [sys.executable, "-c", program, f"sqlite:///{tmp_path}/archive.db"]
    assert "alembic" not in subprocess.run(command, check=True, capture_output=True, text=True).stderr


def test_opening_a_current_archive_imports_neither_alembic_nor_psycopg(local_archive: Archive) -> None:
    local_archive.tables.prepare()
    program = (
        "import sys; from stage5_ops.history.archive.sql.database import ArchiveDatabase as A; A(sys.argv[1]).totals();"
        "assert not {'alembic', 'psycopg'} & sys.modules.keys()"
    )
    subprocess.run([sys.executable, "-c", program, f"sqlite:///{local_archive.tables.connections.path}"], check=True)


def test_calls_to_postgresql_end_while_it_is_away_and_work_again_afterwards(
    own_servers: Callable[..., Cluster],
) -> None:
    cluster = own_servers("postgres")
    url = archive_variables(cluster)["DTS_ARCHIVE_URL"]
    with closing(ArchiveDatabase(url, timeout=30)) as database:
        database.store([task("a")])
        cluster.fault("freeze", "postgres")
        with pytest.raises(Unavailable, match=r"did not answer within 0\.2 s"), database.reading(timeout=0.2):
            pass
        cluster.fault("thaw", "postgres")
        assert database.newest(["a"])

        # The connection in the pool is dead, and the caller does not notice.
        cluster.fault("kill", "postgres")
        cluster.fault("start", "postgres")
        assert database.newest(["a"])

        cluster.fault("stop", "postgres")
        with pytest.raises(Unavailable, match="is unavailable") as refused:
            database.store([task("b")])
        assert str(sa.make_url(url).password) not in str(refused.value)
