"""The secret keys in a backup: the key of the CA, the RPC secret, and the keys that encrypt secrets."""

from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

from common.domain.errors import BadSetting
from stage5_ops.access.secrets.key_file import HEADER, Key, parse_keys, read_keys
from stage5_ops.base.data_directory import SECRET_KEYS, DataDirectory
from stage5_ops.base.files import PARTIAL, write_private
from stage5_ops.hosting.backup.errors import TargetInUse
from stage5_ops.hosting.backup.file import KEYS


def keys_to_save(directory: DataDirectory | None, key_file: Path | None) -> dict[str, bytes]:
    """Return the keys for a backup: those of the directory, of its server's DTS_SECRET_KEYS, and of `key_file`.

    A key file that can't be read adds nothing, so check the result with `keys_of_secrets`. Raises OSError.
    """
    files = _read_secret_keys(directory) if directory else {}
    own = keys_of_secrets(files)
    merged = set(own)
    paths = [key_file] if key_file else []
    if directory and (of_server := directory.state().secret_keys):
        paths.append(Path(of_server))
    for path in paths:
        with suppress(BadSetting):
            merged.update(read_keys(path))
    if merged != set(own):
        files[KEYS + SECRET_KEYS] = "".join([HEADER, *(key.line() for key in sorted(merged))]).encode()
    return files


def keys_of_secrets(files: Mapping[str, bytes]) -> list[Key]:
    """Return the keys in these files of a backup that decrypt secrets. A damaged key file has none."""
    try:
        return parse_keys(files.get(KEYS + SECRET_KEYS, b""), SECRET_KEYS)
    except BadSetting:
        return []


def _read_secret_keys(directory: DataDirectory) -> dict[str, bytes]:
    """Return the files by their names in a backup. Raises OSError."""
    files = sorted(file for file in directory.keys.rglob("*") if file.is_file() and file.suffix != PARTIAL)
    return {KEYS + file.relative_to(directory.keys).as_posix(): file.read_bytes() for file in files}


def check_secret_keys(directory: DataDirectory, files: Mapping[str, bytes]) -> None:
    """Raise TargetInUse if the directory has other keys than these."""
    if files and not _read_secret_keys(directory).items() <= files.items():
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
