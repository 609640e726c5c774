"""A running tiny version: private servers, a folder to work in, and the processes."""

import os
from collections.abc import Collection, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from functools import partial
from pathlib import Path

from dts_tools.demo.engine.texts import Texts
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.cluster.guard import temporary_home
from dts_tools.lab.cluster.infra import servers
from dts_tools.lab.home import export
from dts_tools.lab.ports import LOOPBACK, free_ports
from dts_tools.lab.until import until
from dts_tools.tiny.process import TinyProcess, python, spawn
from dts_tools.tiny.screen import Screen
from dts_tools.tiny.versions import PORT, Program, TinyVersion

START_LIMIT = 90.0


class Mistake(Exception):
    """A command can't be carried out. The message says why, in the learner's language."""


class Playground:
    """The servers and processes of one `dts tiny`."""

    def __init__(self, version: TinyVersion, cluster: Cluster, folder: Path, screen: Screen, texts: Texts) -> None:
        self.version, self.folder, self.screen, self.texts = version, folder, screen, texts
        self._cluster = cluster
        self._port = next(free_ports())
        self._programs = {program.name: program for program in version.programs}
        self._latest: dict[str, TinyProcess] = {}
        self._all: list[TinyProcess] = []
        self.settings = cluster.environment
        if "DTS_API_TOKEN" in version.secrets:
            self.settings["DTS_API_URL"] = f"http://{LOOPBACK}:{self._port}"
        self.settings_file = folder / "env"
        self.settings_file.touch(0o600)
        self.settings_file.write_text(export(self.settings))

    @property
    def environment(self) -> dict[str, str]:
        """The environment of its processes. It has no address of another dts."""
        return {name: value for name, value in os.environ.items() if not name.startswith("DTS_")} | self.settings

    def arguments(self, program: Program) -> list[str]:
        return [str(self._port) if word == PORT else word for word in program.arguments]

    def states(self) -> dict[str, str]:
        """Return the state of each server, and of each process that was ever started."""
        of_servers = {member.name: member.state for member in self._cluster.members()}
        return of_servers | {name: self._latest[name].state for name in self._programs if name in self._latest}

    def start_all(self, names: Collection[str]) -> None:
        """Start processes and wait for them. Those with number 1 go first, so that they lead and answer calls."""
        first = [name for name in names if name.endswith("-1")]
        for group in (first, [name for name in names if name not in first]):
            for name in group:
                self._start(name)
            for name in group:
                until(partial(self._has_begun, name), START_LIMIT, what=f"{name} to start")
                if self._latest[name].state == "dead":
                    raise Mistake(self.texts("mistake.start", name=name, file=self._programs[name].file))

    def change(self, verb: str, name: str) -> None:
        """Kill, freeze, thaw or start a process or server. Raises Mistake."""
        if name not in (*self._programs, *self.version.servers):
            names = ", ".join((*self._programs, *self.version.servers))
            raise Mistake(self.texts("mistake.name", verb=verb, names=names))
        state = self.states().get(name, "dead")
        allowed = {"kill": ("running", "frozen"), "freeze": ("running",), "thaw": ("frozen",), "start": ("dead",)}
        if state not in allowed[verb]:
            raise Mistake(self.texts("mistake.state", verb=verb, name=name, state=self.texts(f"state.{state}")))
        if name in self.version.servers:
            self._cluster.fault(verb, name)
        elif verb == "start":
            self._start(name)
        else:
            process = self._latest[name]
            {"kill": process.kill, "freeze": process.freeze, "thaw": process.thaw}[verb]()

    def close(self) -> None:
        with ExitStack() as closing:
            for process in self._all:
                closing.callback(process.close)

    def _start(self, name: str) -> None:
        program = self._programs[name]
        child = spawn(python(program.module, *self.arguments(program)), self.folder, self.environment)
        self._latest[name] = TinyProcess(child, partial(self.screen.output, name), partial(self._crashed, name))
        self._all.append(self._latest[name])

    def _has_begun(self, name: str) -> bool:
        process = self._latest[name]
        return process.began_with(self._programs[name].ready) or process.state == "dead"

    def _crashed(self, name: str, code: int) -> None:
        self.screen.say(self.texts("crashed", name=name, code=code), bold=True)


@contextmanager
def playground(version: TinyVersion, screen: Screen, texts: Texts) -> Iterator[Playground]:
    """Start the servers of a tiny version; stop and delete everything after the block. Raises LabError.

    It never uses servers that run already: a tiny agent would take the tasks of a real one.
    """
    spec = replace(servers(version.servers), secrets=version.secrets)
    screen.say(texts("starting", servers=spec.title))
    with (
        temporary_home() as folder,
        Cluster.temporary(spec, env=dict.fromkeys(version.secrets, "")) as cluster,
    ):
        running = Playground(version, cluster, folder, screen, texts)
        try:
            yield running
        finally:
            running.close()
