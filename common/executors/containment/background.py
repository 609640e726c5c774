"""Names the programs that a command has left running, without the helpers that tools leave on purpose."""

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from common.executors.containment.processes import ProcessInfo, proc_file, with_descendants
from common.text.patterns import lazy_pattern

_HELPER = lazy_pattern(
    r"""(?:ssh-agent|gpg-agent|dirmngr|keyboxd|scdaemon|gnome-keyring-daemon|dbus-daemon|dbus-launch
          |sccache|watchman|catatonit|chrome_crashpad_handler|VBCSCompiler|git-credential-cache--daemon
          |git\ (?:credential-cache--daemon|fsmonitor--daemon|(?:gc|maintenance\ run)\ --auto)
          |go\ \*\*\ telemetry|esbuild\ --service=\S+|adb\ .*fork-server|turbo\ .*daemon|ssh:\ .*\[mux\]|bazel\(\S*\)
        )(?:\ |$)
      | java\ .*(?:GradleDaemon|KotlinCompileDaemon|org\.mvndaemon\.)
      | dotnet\ .*(?:/nodemode:|VBCSCompiler)
      | node\ \S*/nx/\S*daemon/
      | python\S*\ .*-c\ from\ \S*\.(?:resource_tracker|forkserver)\ import""",
    re.VERBOSE,
)
"""Matches the commands of caches and key agents. Only their names distinguish them from services that are needed."""
_INTERPRETER = lazy_pattern(r"(?:ba|da|a|z|k)?sh|(?:python|perl|ruby|php|node)[\d.]*")
_STAT = lazy_pattern(rb"(\d{1,9}) \((.{0,64})\) [A-Za-z] (\d{1,9}) (\d{1,9}) (\d{1,9}) ", re.DOTALL)
_FIRST_WORD = lazy_pattern(r"[A-Za-z0-9]{1,14}(?![A-Za-z0-9])|")
_MAX_CMDLINE_BYTES = 16_384
"""How many bytes of a command are read."""


@dataclass(frozen=True, slots=True)
class BackgroundProcess:
    """A process that has outlived the command of its task."""

    info: ProcessInfo
    short_name: str
    """The kernel's name for it, of at most 15 bytes."""
    program: str
    """The first word of its command. A process can put any text there."""
    arguments: Sequence[str]

    @property
    def is_helper(self) -> bool:
        programs = (self.program, _base_name(self.program))
        return any(_HELPER.match(" ".join([program, *self.arguments])) for program in programs)

    @property
    def name(self) -> str:
        """The name of its script or program. Other arguments are left out, because they may have a password."""
        program = _base_name(self.program.partition(" ")[0]).removesuffix(":")
        if _INTERPRETER.fullmatch(program):
            has_script = self.arguments and not self.arguments[0].startswith("-")
            return _base_name(self.arguments[0]) if has_script else program
        if program.startswith(self.short_name):
            return program
        # A title can have a secret, which the kernel may have cut. Only whole secrets are masked later.
        return _FIRST_WORD.findall(self.short_name)[0] or "?"


def parse_process(stat: bytes, cmdline: bytes) -> BackgroundProcess | None:
    """Return the process that has these files in /proc, or None if it has ended."""
    found = _STAT.match(stat)
    if not (found and cmdline):
        return None
    info = ProcessInfo(*map(int, found.group(1, 3, 4, 5)))
    program, *arguments = cmdline[:_MAX_CMDLINE_BYTES].rstrip(b"\0").decode(errors="replace").split("\0")
    return BackgroundProcess(info, found[2].decode(errors="replace"), program, arguments)


def read_processes(pids: Iterable[int]) -> list[BackgroundProcess]:
    """Return those of these processes that /proc still shows."""
    return [found for pid in pids if (found := parse_process(proc_file(pid, "stat"), proc_file(pid, "cmdline")))]


def unfinished_programs(processes: Sequence[BackgroundProcess]) -> tuple[str, ...]:
    """Return the different names of these processes, parents first, without helpers and their descendants."""
    table = {process.info.pid: process.info for process in processes}
    names = {process.info.pid: process.name for process in processes}
    helpers = set(with_descendants((process.info.pid for process in processes if process.is_helper), table))
    roots = sorted(pid for pid, info in table.items() if info.parent not in table)
    return tuple(dict.fromkeys(names[pid] for pid in with_descendants(roots, table) if pid not in helpers))


def _base_name(path: str) -> str:
    return path.rstrip("/").rpartition("/")[2]
