"""Builder: chooses the Python for a header or a project, and lets uv install its packages, for one user."""

import hashlib
import json
import shutil
import tempfile
import zlib
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import astuple, replace
from functools import partial
from pathlib import Path

from packaging.specifiers import SpecifierSet

from common.contracts import Output
from common.domain.result import Reason, Result, failure
from common.executors.commands import inherited_environment
from common.executors.context import ExecutorContext
from common.features.stage5.attempt_paths import AttemptPaths
from common.features.stage5.script_header import ScriptHeader
from dts_client.project import CLIENT, Project, package_name, without_client
from stage5_ops.agents.dependencies.environments import Environments
from stage5_ops.agents.dependencies.project_install import (
    OVERRIDES,
    build_files,
    client_files,
    client_wheel,
    install_calls,
    install_own_wheels,
    uv_version_advice,
)
from stage5_ops.agents.dependencies.steps import BuildFailed, BuildSteps, HeldOutput, UvCall

_NETWORK = ("HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY", "NO_PROXY", "SSL_CERT_FILE", "SSL_CERT_DIR", "SSL_CLIENT_CERT")
_NOT_FOR_BUILDS = ("UV_PYTHON", "UV_SYSTEM_PYTHON", "UV_WORKING_DIR", "UV_WORKING_DIRECTORY", "UV_PROJECT")
"""They would replace the choice of Python, or of the working directory."""
_NAME_FILES = ("SSL_CERT_FILE", "SSL_CERT_DIR", "UV_CONFIG_FILE", "UV_FIND_LINKS")
"""A sandbox shows the files in these variables of the agent to uv."""
_ALWAYS = ("UV_CACHE_DIR", "UV_COMPILE_BYTECODE", "UV_LINK_MODE", "UV_PYTHON_DOWNLOADS", "UV_OFFLINE", "UV_NATIVE_TLS")
"""They also apply to calls without the agent's settings."""
_ASK_VERSION = "import sys; print('%d.%d.%d' % sys.version_info[:3])"
_REQUIREMENTS = "requirements.txt"
VERIFY_FOR_REUSE = 5.0
"""Seconds between two checks of an environment for calls with `reuse`, which take less time than a check."""


class Builder:
    """`context` is that of the user's tasks; `python_is_set`, whether the operator chose its Python. Thread-safe."""

    def __init__(self, context: ExecutorContext, uv: str, environments: Environments, *, python_is_set: bool) -> None:
        self._context, self._uv, self._python_is_set = context, uv, python_is_set
        self._environments = environments
        inherited = inherited_environment(context)
        self.path = inherited["PATH"]
        """The PATH of the user's tasks."""
        self._python = shutil.which(context.python, path=self.path) or context.python
        self._version = ""
        self._variables = {
            "HOME": str(self._environments.home),
            "UV_PYTHON_DOWNLOADS": "never",
            **inherited,
            **_settings_of_uv(context.environ),
            "UV_CACHE_DIR": str(self._environments.cache),
            # Symbolic links would break when the cache is removed. uv copies files if it can't link them.
            # In a sandbox it never can, and would print a warning.
            "UV_LINK_MODE": "copy" if context.sandbox else "hardlink",
        }
        self.pythons = (str(environments.home), *_paths_in(context.environ, "UV_PYTHON_INSTALL_DIR"))
        """Where uv keeps the Pythons that it has downloaded for tasks in a sandbox."""

    @contextmanager
    def environment(
        self, wanted: ScriptHeader | Project, steps: BuildSteps, output: Output, *, reuse: bool = False
    ) -> Iterator[Path]:
        """Yield the environment, which is not removed meanwhile. Raises BuildFailed, ValueError and OSError."""
        python, version = self._choose_python(wanted.requires_python, steps)
        content = (wanted.digest(),) if isinstance(wanted, Project) else astuple(wanted)
        if isinstance(wanted, Project) or CLIENT in map(package_name, wanted.dependencies):
            content = (*content, zlib.crc32(client_wheel()))
        key = hashlib.blake2b(json.dumps([content, python, version]).encode(), digest_size=12).hexdigest()
        with self._environments.using(key, steps.pause):
            fill, pause = partial(self._fill, wanted, python, steps, output), _Waiting(steps, output).pause
            within = VERIFY_FOR_REUSE if reuse else 0.0
            if found := self._environments.find(key, read_only=isinstance(wanted, Project), verified_within=within):
                yield found
            elif isinstance(wanted, Project):
                yield self._environments.build(key, build_files(wanted), fill, pause, read_only=True)
            else:
                # A file, because a URL may have a password, and all users can see the arguments of a process.
                lines = [f"{line}\n" for listed in wanted.dependencies for line in without_client(listed)]
                files = {_REQUIREMENTS: "".join(lines).encode(), **client_files()}
                yield self._environments.build(key, files, fill, pause)

    def _choose_python(self, required: str, steps: BuildSteps) -> tuple[str, str]:
        """Return the agent's Python and its version if the script can use it, or else what uv has to search."""
        if not self._version:
            answer = HeldOutput()
            result = steps.run([self._python, "-I", "-S", "-c", _ASK_VERSION], {"PATH": self.path}, answer)
            if result.reason is None:
                self._version = answer.data.decode(errors="replace").strip().rpartition("\n")[2]
            elif self._python_is_set:
                advice = "Set DTS_PYTHON on the agent to a Python that the task's user can read and run"
                raise BuildFailed(failure(Reason.SPAWN_ERROR, f"can't start {self._python}: {result.error}. {advice}"))
        if self._version and self._version in SpecifierSet(required):
            return self._python, self._version
        return str(SpecifierSet(required)) or "3", ""

    def _fill(  # noqa: PLR0917
        self, wanted: ScriptHeader | Project, python: str, steps: BuildSteps, output: Output, venv: Path, tmp: Path
    ) -> None:
        uv = [self._runnable_uv(steps), "--no-progress", "--color=never"]
        variables = {**self._variables, "TMPDIR": str(tmp)}
        paths = AttemptPaths(
            readable=(uv[0], *self.pythons, *_paths_in(self._context.environ, *_NAME_FILES)),
            writable=tuple(map(str, (venv, tmp, self._environments.cache, self._environments.home))),
        )
        problem = f"uv could not create an environment with Python {python}"
        advice = "If that Python is missing, install it on the agent, or set UV_PYTHON_DOWNLOADS=automatic there"
        calls = [UvCall(("venv", "--quiet", "--no-project", f"--python={python}", str(venv)), problem, advice)]
        if isinstance(wanted, Project):
            # Tasks can change the user's cache. They can't write compiled files to a read-only environment.
            variables.update(UV_CACHE_DIR=f"{tmp}/cache", UV_COMPILE_BYTECODE="1", UV_PROJECT_ENVIRONMENT=str(venv))
            calls += install_calls(wanted, venv, tmp)
        elif wanted.dependencies:
            options = [f"--python={venv}/bin/python", f"--requirement={tmp / _REQUIREMENTS}"]
            options.append(f"--overrides={(tmp / OVERRIDES).as_uri()}")
            options += [f"--exclude-newer={wanted.exclude_newer}"] if wanted.exclude_newer else []
            calls.append(UvCall(("pip", "install", *options), "uv could not install the script's dependencies"))
            calls.append(install_own_wheels(venv, tmp))
        plain = {name: value for name, value in variables.items() if name in _ALWAYS or not name.startswith("UV_")}
        plain.update(XDG_CONFIG_HOME=str(tmp), XDG_CONFIG_DIRS=str(tmp))
        for call in calls:
            arguments = list(call.arguments)
            if any(argument.startswith("--overrides") for argument in arguments):
                # The option would replace the agent's variable.
                arguments += [f"--overrides={path}" for path in variables.get("UV_OVERRIDE", "").split()]
            result = steps.run([*uv, *arguments], variables if call.agent_settings else plain, output, paths)
            if result.reason is not None:
                advice = call.advice
                if isinstance(wanted, Project) and call is not calls[0]:
                    steps.run([uv[0], "--version"], {"PATH": self.path}, version := HeldOutput(), paths)
                    advice = uv_version_advice(wanted, version.data.decode(errors="replace")) or advice
                error = f"{call.problem} ({result.error}); the output has its messages. {advice}"
                raise BuildFailed(replace(failure(Reason.SPAWN_ERROR, error), proof=result.proof))

    def _runnable_uv(self, steps: BuildSteps) -> str:
        """Return uv, or a copy if the user can't reach it, as below /root. The copy goes with the boot's directory."""

        def check(uv: str) -> Result:
            return steps.run([uv, "--version"], {"PATH": self.path}, HeldOutput(), AttemptPaths(readable=(uv,)))

        result = check(self._uv)
        if result.reason is None:
            return self._uv
        copy = self._context.work_dir.absolute() / "uv"
        if self._context.user and Path(self._uv).is_file():
            if not copy.exists():
                with tempfile.TemporaryDirectory(dir=copy.parent) as folder:
                    unfinished = Path(shutil.copyfile(self._uv, Path(folder, "uv")))
                    unfinished.chmod(0o755)
                    unfinished.replace(copy)
            if check(str(copy)).reason is None:
                return str(copy)
        advice = "Set DTS_UV on the agent to a uv that the task's user can run"
        raise BuildFailed(failure(Reason.SPAWN_ERROR, f"can't start {self._uv}: {result.error}. {advice}"))


class _Waiting:
    """Writes to the output once that the task waits for another one's build."""

    def __init__(self, steps: BuildSteps, output: Output) -> None:
        self._steps, self._output, self._noted = steps, output, False

    def pause(self) -> None:
        if not self._noted:
            self._noted = True
            self._output.write(b"dts: waiting for another task that installs the same dependencies\n")
        self._steps.pause()


def _paths_in(agent: Mapping[str, str], *names: str) -> list[str]:
    return [path for name in names for path in agent.get(name, "").split(",") if path.startswith("/")]


def _settings_of_uv(agent: Mapping[str, str]) -> dict[str, str]:
    """Return the agent's variables for indexes, proxies and certificates."""
    own = (name for name in agent if name.startswith("UV_") and not name.startswith("UV_PUBLISH_"))
    names = {*own, *_NETWORK, *map(str.lower, _NETWORK)}.difference(_NOT_FOR_BUILDS)
    return {name: value for name, value in agent.items() if name in names}
