"""The secret keys of a data directory, like the key of its CA and the RPC secret, in a backup."""

from collections.abc import Mapping

from stage5_ops.base.data_directory import DataDirectory
from stage5_ops.base.files import PARTIAL, write_private
from stage5_ops.hosting.backup.errors import TargetInUse
from stage5_ops.hosting.backup.file import KEYS


def read_secret_keys(directory: DataDirectory) -> dict[str, bytes]:
    """Return the files by their names in a backup. Raises OSError."""
    files = sorted(file for file in directory.keys.rglob("*") if file.is_file() and file.suffix != PARTIAL)
    return {KEYS + file.relative_to(directory.keys).as_posix(): file.read_bytes() for file in files}


def check_secret_keys(directory: DataDirectory, files: Mapping[str, bytes]) -> None:
    """Raise TargetInUse if the directory has other keys than these."""
    if files and not read_secret_keys(directory).items() <= files.items():
        raise TargetInUse(
            f"{directory.keys} has other keys than the backup. Nothing was changed. Restore into a new directory"
        )


def write_secret_keys(directory: DataDirectory, files: Mapping[str, bytes]) -> None:
    """Write the files, for this user alone. Raises OSError."""
    for name, content in files.items():
        path = directory.keys
        for part in filter(None, name.removeprefix(KEYS).split("/")):
            path.mkdir(0o700, exist_ok=True)
            path /= part
        write_private(path, content)
