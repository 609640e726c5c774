"""ServerOptions: the options of `dts server` in its unit, and which of them a cluster's member keeps."""

import shlex
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import pairwise
from pathlib import Path
from typing import Any, Self

_VALUES = ("listen", "certificate", "key", "oidc_config", "private_address", "advertise")
_FLAGS = ("behind_proxy", "no_agent", "separate_agent", "no_archive")


@dataclass(frozen=True, slots=True)
class ServerOptions:
    """None and False mean that an option is not given; but for `separate_agent`, False is --no-separate-agent."""

    data: Path
    listen: str | None = None
    certificate: str | None = None
    key: str | None = None
    oidc_config: str | None = None
    private_address: str | None = None
    advertise: str | None = None
    names: Sequence[str] = ()
    behind_proxy: bool = False
    no_agent: bool = False
    separate_agent: bool | None = None
    no_archive: bool = False

    @classmethod
    def installed(cls, unit: Path, data: Path) -> Self | None:
        """Return the options in a unit file; None if there is no readable one for this data directory."""
        words: list[str] = []
        with suppress(OSError, ValueError):
            line = unit.read_text().partition("\nExecStart=")[2].partition("\n")[0]
            words = shlex.split(line.replace("%%", "%").replace("$$", "$"))
        following = dict(pairwise(words))
        if following.get("--data") != str(data):
            return None
        found: dict[str, Any] = {name: following.get(_option(name)) for name in _VALUES}
        found |= {name: _option(name) in words for name in _FLAGS}
        return cls(data, names=[name for option, name in pairwise(words) if option == "--name"], **found)

    def keeping(self, earlier: ServerOptions) -> Self:
        """Return these options, completed by earlier ones. With --listen, only those of the cluster are kept."""
        names = ["private_address", "names"]
        if not self.listen:
            names += [*_VALUES, "behind_proxy", "no_archive"]
        if self.separate_agent is None and not self.no_agent:
            names += ["no_agent", "separate_agent"]
        return replace(self, **{name: getattr(self, name) or getattr(earlier, name) for name in names})

    def dropped_by(self, later: ServerOptions) -> list[str]:
        """Return those of these options that the later ones neither repeat nor replace, as arguments."""
        given: dict[str, Any] = {name: None for name in (*_VALUES, *_FLAGS) if getattr(later, name)}
        given |= {"separate_agent": None, "names": [name for name in self.names if name not in later.names]}
        if later.separate_agent is not None:
            given["no_agent"] = False
        return replace(self, **given).words()[2:]

    @property
    def files(self) -> list[Path]:
        """The files that the server must be able to read."""
        return [Path(path) for path in (self.certificate, self.key, self.oidc_config) if path]

    def words(self) -> list[str]:
        """Return them as arguments of `dts server`."""
        words = ["--data", str(self.data)]
        words += [word for name in _VALUES if (value := getattr(self, name)) for word in (_option(name), value)]
        words += [word for name in self.names for word in ("--name", name)]
        return words + [_option(name) for name in _FLAGS if getattr(self, name)]


def _option(name: str) -> str:
    return f"--{name.replace('_', '-')}"
