"""AttemptPaths: the files that an agent has prepared for an attempt."""

from dataclasses import dataclass, replace


@dataclass(frozen=True, slots=True)
class AttemptPaths:
    """A sandbox shows them. They are never taken from the task's variables, which its author can set."""

    readable: tuple[str, ...] = ()
    writable: tuple[str, ...] = ()
    modules: tuple[str, ...] = ()
    """Directories of which only the Python modules are needed."""
    files: str = ""
    """The attempt's copy of its `files`, in the work directory. It is the agent's until a command runs in it."""
    imports: tuple[str, ...] = ()
    """The folders of that copy from which Python imports, like "." and "src". By default, it is only the first."""
    artifacts: str = ""
    """$TASK_ARTIFACTS, if no sandbox may see it: the agent moves there what a call leaves in its worker."""

    def reading(self, *paths: str) -> AttemptPaths:
        """Return it with more paths to read."""
        return replace(self, readable=(*self.readable, *paths))

    def writing(self, *paths: str) -> AttemptPaths:
        """Return it with more directories to write to."""
        return replace(self, writable=(*self.writable, *paths))


NO_PATHS = AttemptPaths()
