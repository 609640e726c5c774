"""JoinRecord: the file join.json, with which a join can be repeated from the same data directory."""

import json
import secrets
from dataclasses import asdict, dataclass, field
from typing import Self

from common.domain.errors import BadSetting
from stage5_ops.base.data_directory import DataDirectory
from stage5_ops.base.files import write_private


@dataclass(frozen=True, slots=True)
class JoinRecord:
    """It is written before the token is used up, and again when the join is complete."""

    claim: str = field(default_factory=lambda: secrets.token_hex(32), repr=False)
    token_id: str = ""
    """The token of the complete join; '' before."""
    listen: str = ""
    names: list[str] = field(default_factory=list)

    @classmethod
    def read(cls, directory: DataDirectory) -> Self | None:
        """Return the record; None if no join has begun in this directory. Raises BadSetting and OSError."""
        path = directory.path / "join.json"
        try:
            stored = json.loads(path.read_bytes())
            return cls(**{name: stored[name] for name in cls.__slots__})
        except FileNotFoundError:
            return None
        except ValueError, KeyError, TypeError:
            raise BadSetting(f"{path} is damaged. Delete it, and repeat this command") from None

    def write(self, directory: DataDirectory) -> None:
        write_private(directory.path / "join.json", json.dumps(asdict(self)).encode() + b"\n")


def refuse_unfinished_join(directory: DataDirectory) -> None:
    """Raise BadSetting if a server would begin a new system in a directory that was meant to join another."""
    if not directory.state().installation and JoinRecord.read(directory):
        raise BadSetting(
            f"{directory.path} has begun to join other servers. Repeat the command with the URL and the token. "
            "For a separate system, name a new directory with --data"
        )
