"""SharedKeys: the files that all servers of one store need: the RPC secret, the CA, the keys of secrets."""

import base64
import hashlib
import json
import re
import secrets
import tempfile
import time
from collections.abc import Mapping
from pathlib import Path

from common.domain.errors import BadSetting
from stage5_ops.base.children import run_in_fork
from stage5_ops.base.cluster import PASSWORD
from stage5_ops.base.data_directory import SECRET_KEYS
from stage5_ops.base.files import PARTIAL, sync, write_private

RPC_SECRET = "rpc-secret"  # noqa: S105  a file's name
CA_FILES = ("ca.pem", "ca.key")
SUPERSEDED = "superseded"
"""The file with the fingerprints of earlier keys. A store that still has those accepts the present keys."""
EXPORT_PREFIX = "dts-keys-1:"
_NAME = re.compile(r"[a-z0-9][a-z0-9._-]{0,63}")


class SharedKeys:
    """The files in the directory `path`. Change them only under the data directory's lock. Raises OSError."""

    def __init__(self, path: Path) -> None:
        self.path = path

    def read(self) -> dict[str, bytes]:
        """Return the content of each key by its name. Other files, such as an editor's copies, are left out."""
        files = self.path.iterdir() if self.path.exists() else ()
        return {
            file.name: file.read_bytes()
            for file in files
            if file.is_file() and _NAME.fullmatch(file.name) and file.suffix != PARTIAL
        }

    def create_missing(self) -> None:
        """Create the RPC secret and the CA, unless they exist. Raises BadSetting."""
        # In a fork, so that a server without HTTPS does not keep the library in its memory.
        if not all((self.path / name).exists() for name in CA_FILES) and not run_in_fork(self._create_ca):
            # This raises the reason.
            self._create_ca()
        if not (self.path / RPC_SECRET).exists():
            self.set_rpc_secret(secrets.token_hex(32))

    def rpc_secret(self) -> str:
        return (self.path / RPC_SECRET).read_text().strip()

    def set_rpc_secret(self, secret: str) -> None:
        if self.read().get(RPC_SECRET, b"").strip() != secret.encode():
            write_private(self.path / RPC_SECRET, f"{secret}\n".encode())

    def export(self, secret_keys: Path | None = None) -> str:
        """Return all keys as one line for `parse_export`. `secret_keys` is the key file, if that is elsewhere."""
        keys = self.read() | ({SECRET_KEYS: secret_keys.read_bytes()} if secret_keys and secret_keys.exists() else {})
        document = {name: base64.b64encode(content).decode() for name, content in sorted(keys.items())}
        return EXPORT_PREFIX + base64.b64encode(json.dumps(document).encode()).decode()

    def replace(self, keys: Mapping[str, bytes]) -> Path | None:
        """Use these keys from now on. Returns where the previous ones are kept, if there were others."""
        before = self.read()
        if before == keys:
            return None
        new = self.path.with_name(f"{self.path.name}.{secrets.token_hex(4)}{PARTIAL}")
        new.mkdir(0o700)
        for name, content in keys.items():
            write_private(new / name, content)
        kept = self.path.with_name(f"{self.path.name}.replaced-{time.time_ns()}") if self.path.exists() else None
        if kept:
            self.path.rename(kept)
        new.rename(self.path)
        sync(self.path.parent)
        return kept

    def has_all_but_secret_keys(self, keys: Mapping[str, bytes]) -> bool:
        """Return whether these are the keys that it has, apart from those of secrets."""
        return {**self.read(), SECRET_KEYS: b""} == {**keys, SECRET_KEYS: b""}

    def merge_secret_keys(self, keys: Mapping[str, bytes]) -> None:
        """Add the keys of secrets to those that it has. The server may run meanwhile. Raises BadSetting."""
        from stage5_ops.access.secrets.key_file import add_keys, parse_keys

        found = parse_keys(keys.get(SECRET_KEYS, b""), f"{SECRET_KEYS} in the input")
        add_keys(self.path / SECRET_KEYS, lambda _: found)

    def supersede(self, stored: Mapping[str, str]) -> None:
        """Let these keys, and their exports, replace those with the `stored` fingerprints. Raises BadSetting."""
        self.create_missing()
        write_private(self.path / SUPERSEDED, json.dumps(stored, sort_keys=True).encode())

    def supersedes(self, stored: Mapping[str, str]) -> bool:
        return self.read().get(SUPERSEDED) == json.dumps(stored, sort_keys=True).encode()

    def _create_ca(self) -> None:
        if (names := self.read().keys()) and not names & CA_FILES:
            # A CA is created only in an empty folder.
            with tempfile.TemporaryDirectory(PARTIAL, dir=self.path.parent) as folder:
                new = SharedKeys(Path(folder))
                new.open_ca()
                for name, content in new.read().items():
                    write_private(self.path / name, content)
        self.open_ca()

    def open_ca(self) -> None:
        """Check the CA, or create it if there are no keys. Raises BadSetting."""
        from stage5_ops.hosting.server.certificates import CertificateAuthority

        CertificateAuthority.open(self.path)


def fingerprints(keys: Mapping[str, bytes], installation: str) -> dict[str, str]:
    """Return a hash of each key. It is slow and salted, because a person may have chosen the RPC secret.

    The keys of secrets have none; stage5_ops/access/secrets/server.py says why. The store checks its own password.
    """
    return {
        name: hashlib.pbkdf2_hmac("sha256", content.strip(), installation.encode(), 10_000).hex()
        for name, content in keys.items()
        if name not in (SECRET_KEYS, PASSWORD)
    }


def parse_export(text: bytes) -> dict[str, bytes]:
    """Return the keys in the output of `SharedKeys.export`. Other lines, like a login banner, are ignored.

    Raises BadSetting.
    """
    found = re.search(EXPORT_PREFIX.encode() + rb"(\S+)", text)
    try:
        document = json.loads(base64.b64decode(found[1] if found else b"", validate=True))
        keys = {name: base64.b64decode(content, validate=True) for name, content in document.items()}
    except ValueError, TypeError, AttributeError:
        keys = {}
    if not (all(keys.get(name) for name in (RPC_SECRET, *CA_FILES)) and all(map(_NAME.fullmatch, keys))):
        raise BadSetting(
            "the input is not the whole output of `dts server keys export`. Run that on a server that has started, "
            "and pass its line to this command. Nothing was changed"
        )
    return keys
