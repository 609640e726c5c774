"""The Redis keys of problems."""

from common.store.keys import Keys

KEYS = {
    "problems": ("hash", "the last scan as JSON: its problems and who was notified; until when problems are silenced"),
    "problems:wanted": ("string", "exists while a command waits for a new scan; expires"),
    "problems:servers": ("hash", "the id of a data directory -> JSON: the names of its server and of its own agent"),
    "problems:forgotten": ("hash", "the id of a data directory that was removed from its cluster -> its server's name"),
}
"""The type and content of each key, for `dts doctor` and the documentation."""


class ProblemKeys:
    """Builds these keys in the namespace of `keys`. Thread-safe."""

    def __init__(self, keys: Keys) -> None:
        self.problems, self.wanted, self.servers, self.forgotten = (keys.namespace + name for name in KEYS)
