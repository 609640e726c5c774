"""Reads all that a restore would write, so that a bad file is refused first, and by `--check`, too.

The checksum only proves that the file is as it was written. Another program may have written it.
"""

import math
import tarfile
import zipfile
import zlib
from collections.abc import Iterable

from common.domain.status import Status
from common.store.keys import Keys
from dts_tools.doctor.keyspace import KeySpace
from stage5_ops.access.secrets.keys import SecretKeys
from stage5_ops.hosting.backup.errors import BadBackup
from stage5_ops.hosting.backup.file import OBJECTS, ROWS, STORE, BackupFile, Progress
from stage5_ops.hosting.backup.store.records import Record

_UNREADABLE = (ValueError, TypeError, LookupError, AttributeError, EOFError, RuntimeError)
_BAD_PACKING = (zipfile.BadZipFile, tarfile.TarError, zlib.error)
_PER_ENTRY = {"hash": 2, "zset": 2}
_LARGEST = 2**63 - 1


def check_contents(backup: BackupFile, progress: Progress, *, archive: bool) -> None:
    """Raise BadBackup if a restore would fail because of the file. Without `archive`, that part is not read."""
    member = "keys"
    try:
        backup.secret_keys()
        member = STORE
        progress(f"checking {member} …")
        with backup.store() as lines:
            _check_records(map(Record.parse, lines))
        if archive and backup.manifest.archive:
            # Only now, because they load the code of the archive.
            from stage5_ops.hosting.backup.archive.objects import check_objects
            from stage5_ops.hosting.backup.archive.rows import check_rows

            for member, check in ((OBJECTS, check_objects), (ROWS, check_rows)):
                progress(f"checking {member} …")
                with backup.member(member) as source:
                    check(source)
    except (*_UNREADABLE, *_BAD_PACKING) as error:
        # The error's text can quote the data, which may have secrets.
        raise BadBackup(
            f"the backup's {member} is missing or is not as dts writes it. Nothing was written. Use another backup"
        ) from error


def _check_records(records: Iterable[Record]) -> None:
    """Raise one of _UNREADABLE if Redis would refuse a command."""
    types = _types_that_restore_reads()
    newest: dict[str, tuple[int, ...]] = {}
    for record in records:
        name, kind, expiry, items = record
        list(record.commands(""))
        valid = types.setdefault(name, kind) == kind and type(expiry) is int and expiry <= _LARGEST
        if kind == "stream":
            for entry_id, *fields in items:
                position = tuple(map(int, entry_id.split("-")))
                valid &= (
                    len(position) == 2 and position > newest.get(name, (0, 0)) and len(fields) % 2 == 0 < len(fields)
                )
                newest[name] = position
        else:
            valid &= len(items) == 1 if kind == "string" else len(items) % _PER_ENTRY.get(kind, 1) == 0 < len(items)
        if not valid or (kind == "zset" and any(math.isnan(float(score)) for score in items[::2])):
            raise ValueError("not a valid key")


def _types_that_restore_reads() -> dict[str, str]:
    """Another key with a wrong type is restored as it is, and `dts doctor` reports it."""
    keys = Keys()
    read, bus = {*map(keys.index, Status), SecretKeys(keys).secrets}, (keys.status_queue, keys.logs_queue)
    return {name: kind for name, kind in KeySpace(keys).types.items() if name in read or name.startswith(bus)}
