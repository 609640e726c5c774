"""The form in which server.json keeps the settings of the last start, for the commands that take --data.

A setting that came from a file keeps only the file's name: DTS_KAFKA_PASSWORD_FILE becomes `kafka_password_file`.
"""

import os
from collections.abc import Iterable, Mapping
from pathlib import Path

from common.domain.errors import BadSetting
from common.environment import FILE, PREFIX, file_of, read_variable
from common.settings import Settings

_FILE = FILE.lower()


def to_record(settings: Settings, names: Iterable[str]) -> dict[str, str]:
    """Return these settings of this process as text. Paths become absolute, for commands in other folders."""
    record = {}
    for name in names:
        value = getattr(settings, name)
        if isinstance(value, Path):
            record[name] = str(value.absolute())
        elif file := file_of(os.environ, PREFIX + name.upper()):
            record[name + _FILE] = str(Path(file).absolute())
        elif value is not None:
            record[name] = str(value)
    return record


def from_record(record: Mapping[str, str]) -> dict[str, str]:
    """Return the values by the names of their settings, with today's content of the files. Raises BadSetting."""
    values = {}
    for key, text in record.items():
        name = key.removesuffix(_FILE)
        values[name] = text if name == key else _read(PREFIX + name.upper(), text)
    return values


def _read(variable: str, path: str) -> str:
    try:
        return read_variable({variable + FILE: path}, variable) or ""
    except BadSetting as error:
        # Some files exist only for the running server, like the credentials of a systemd service.
        if given := read_variable(os.environ, variable):
            return given
        raise BadSetting(
            f"{error}. The server last started with that file. Put it back, or set {variable} or {variable}{FILE} "
            "for this command"
        ) from None
