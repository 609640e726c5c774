"""Brings the database to the schema of this version. Alembic is imported only when a migration is due."""

import logging
import secrets
import threading
from pathlib import Path

import sqlalchemy as sa

from common.domain.errors import BadSetting
from stage5_ops.history.archive.sql.connections import Connections
from stage5_ops.history.archive.sql.migrations import param_tags, project_columns, waited_column
from stage5_ops.history.archive.sql.schema import metadata, properties

log = logging.getLogger("dts.archive")

VERSIONS = ("0001",)
"""The revisions in versions/, oldest first."""
ADDITIONS = (project_columns, waited_column, param_tags)
"""Columns and rows that a database can lack although it has the newest version of the schema. `migrate` adds them."""
VERSION_TABLE = "dts_schema_version"
TIMEOUT = 3600.0
"""How long a migration may take, in seconds."""
_VERSION: sa.Select[str] = sa.select(sa.column("version_num")).select_from(sa.table(VERSION_TABLE))
_ALEMBIC = threading.Lock()
"""Alembic keeps the current migration in global variables."""


def version_of(connection: sa.Connection) -> str:
    """Return the version of the schema, or '' if the database has no archive."""
    if not sa.inspect(connection).has_table(VERSION_TABLE):
        return ""
    return str(connection.scalar(_VERSION) or "")


def id_of(connection: sa.Connection) -> str:
    """Return the archive's id."""
    return str(connection.scalar(sa.select(properties.c.value).where(properties.c.name == "id")) or "")


def has_all_columns(connection: sa.Connection) -> bool:
    """Return whether an archive has the ADDITIONS."""
    return all(columns.exist(connection) for columns in ADDITIONS)


def migrate(connections: Connections) -> None:
    """Create or upgrade the schema in one transaction. Raises BadSetting if this version can't use the database."""
    with connections.transaction(write=False) as connection:
        if is_current(connection, connections.name) and has_all_columns(connection):
            return
    with connections.transaction(write=True, timeout=TIMEOUT) as connection:
        # Another manager may have done it meanwhile.
        if not is_current(connection, connections.name):
            if version := version_of(connection):
                log.info("migrating the archive's database from schema %s to %s", version, VERSIONS[-1])
            _upgrade(connection)
            if not id_of(connection):
                connection.execute(properties.insert().values(name="id", value=secrets.token_hex(16)))
        for columns in ADDITIONS:
            if not columns.exist(connection):
                columns.add(connection)


def check_version(connection: sa.Connection, name: str) -> None:
    """Raise BadSetting if a newer version has migrated the database since `migrate`."""
    _refuse_newer(str(connection.scalar(_VERSION) or ""), name)


def _refuse_newer(version: str, name: str) -> None:
    if version and version not in VERSIONS:
        raise BadSetting(
            f"the archive's database {name} has the schema {version}, but this version of dts knows only those up to "
            f"{VERSIONS[-1]}; upgrade dts on this machine"
        )


def is_current(connection: sa.Connection, name: str) -> bool:
    """Return whether the database has the newest schema. Raises BadSetting if this version can't use it."""
    version = version_of(connection)
    _refuse_newer(version, name)
    if not version and (taken := sorted(metadata.tables.keys() & set(sa.inspect(connection).get_table_names()))):
        raise BadSetting(
            f"the database {name} has a table {taken[0]!r} of another program; set DTS_ARCHIVE_URL to an empty database"
        )
    if not version and connection.dialect.name == "postgresql":
        encoding = connection.scalar(sa.text("SHOW server_encoding"))
        if encoding != "UTF8":
            raise BadSetting(
                f"the database {name} has the encoding {encoding}, but the archive needs UTF8; "
                "create one with `createdb --encoding=UTF8 --template=template0 NAME`"
            )
    return version == VERSIONS[-1]


def _upgrade(connection: sa.Connection) -> None:
    # Before the import, which logs each of Alembic's plug-ins.
    logging.getLogger("alembic").setLevel(logging.WARNING)
    from alembic import command
    from alembic.config import Config

    config = Config(attributes={"connection": connection, "version_table": VERSION_TABLE})
    config.set_main_option("script_location", str(Path(__file__).parent).replace("%", "%%"))
    with _ALEMBIC:
        command.upgrade(config, "head")
