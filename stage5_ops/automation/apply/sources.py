"""Which objects belong to a source.

An object's `source` is a name, like `ops`, or a name and the path of its file: `github.com/acme/ops//jobs/report.yaml`.
"""

from collections.abc import Collection, Iterator
from dataclasses import dataclass

from stage5_ops.automation.apply.models import AppliedFile, ApplyRequest


@dataclass(frozen=True, slots=True)
class Source:
    """A source, or with `paths` the part of it that is in these files and folders."""

    name: str
    paths: Collection[str] | None = None

    @classmethod
    def of(cls, request: ApplyRequest) -> Source:
        return cls(request.source, request.paths and frozenset(path.strip("/") for path in request.paths))

    def __str__(self) -> str:
        return (
            f"{self.name}//{next(iter(self.paths))}".rstrip("/") if self.paths and len(self.paths) == 1 else self.name
        )

    def mark(self, file: AppliedFile) -> str:
        """Return the `source` of the objects in a file."""
        return self.name if self.paths is None else f"{self.name}//{file.path or file.name}"

    def owns(self, mark: str) -> bool:
        """Return whether an object with this `source` was made from these files or folders."""
        if self.paths is None:
            return mark == self.name
        name, slashes, path = mark.partition("//")
        return bool(slashes) and name == self.name and any(prefix in self.paths for prefix in _with_folders(path))

    def overlaps(self, other: Source) -> bool:
        """Return whether both can own the same object."""
        return any(map(self.owns, other.marks)) or any(map(other.owns, self.marks))

    @property
    def marks(self) -> list[str]:
        """Its name, or its name with each of its paths."""
        return [self.name] if self.paths is None else [f"{self.name}//{path}" for path in self.paths]


def _with_folders(path: str) -> Iterator[str]:
    parts = path.split("/")
    return ("/".join(parts[:length]) for length in range(len(parts) + 1))
