"""A pytest plug-in that logs which functions each test file calls, also in the processes that it starts.

With `--reach=FOLDER`, the log of tests/a/test_b.py is FOLDER/tests/a/test_b.py.log. `make record` reads these logs.
"""

import os
import py_compile
import sysconfig
import tempfile
from collections.abc import Generator, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import psutil
import pytest

from tests.runner.reach import tracer
from tests.runner.times import file_of

MODULE_PREFIX = "reach_tracer_"
"""A name that begins with dts would count as one of the product's modules."""


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--reach", type=Path, metavar="FOLDER", help="log the functions that each test file calls")


def pytest_configure(config: pytest.Config) -> None:
    if not (folder := config.getoption("reach")):
        return
    folder = folder.absolute()
    folder.mkdir(parents=True, exist_ok=True)
    config.pluginmanager.register(Recorder(config.rootpath, folder))
    if not hasattr(config, "workerinput"):
        cleanup = ExitStack()
        config.add_cleanup(cleanup.close)
        cleanup.enter_context(_tracing_new_processes(config.rootpath, folder))


class Recorder:
    """Points this worker's link to the log of each test file that it runs."""

    def __init__(self, root: Path, folder: Path) -> None:
        self._root = root
        self._folder = folder
        self._file = ""
        self._tracer: tracer.Tracer | None = None

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_runtest_protocol(self, item: pytest.Item) -> Generator[None, object, object]:
        if file_of(item.nodeid) != self._file:
            self._file = file_of(item.nodeid)
            self._begin_file()
        return (yield)

    def pytest_sessionfinish(self) -> None:
        if self._tracer:
            self._link().unlink()

    def _begin_file(self) -> None:
        tracer.become_worker()
        log = log_of(self._folder, self._file)
        log.parent.mkdir(parents=True, exist_ok=True)
        log.touch()
        new_link = self._link().with_suffix(".new")
        new_link.symlink_to(log)
        new_link.replace(self._link())
        if not self._tracer:
            self._tracer = tracer.Tracer(str(self._root), str(self._link()))
            self._tracer.start()
        self._tracer.follow_link()

    def _link(self) -> Path:
        return Path(tracer.link_of_worker(str(self._folder)))


def log_of(folder: Path, test_file: str) -> Path:
    return folder / f"{test_file}.log"


@contextmanager
def _tracing_new_processes(root: Path, folder: Path) -> Iterator[None]:
    """Let each Python of this environment load the tracer at its start, by a `.start` file (PEP 829)."""
    libraries = Path(sysconfig.get_path("purelib"))
    for file in libraries.glob(f"{MODULE_PREFIX}*"):
        # A run that was killed has left it.
        if not psutil.pid_exists(int(file.stem.removeprefix(MODULE_PREFIX))):
            file.unlink()
    name = f"{MODULE_PREFIX}{os.getpid()}"
    entry_point = f"\n\ndef start():\n    trace_descendant({str(root)!r}, {str(folder)!r})\n"
    module, start_file = libraries / f"{name}.pyc", libraries / f"{name}.start"
    with tempfile.NamedTemporaryFile("w", suffix=".py") as source:
        source.write(Path(tracer.__file__).read_text() + entry_point)
        source.flush()
        py_compile.compile(source.name, str(module), doraise=True)
    # Tasks run this Python as other users.
    module.chmod(0o644)
    start_file.write_text(f"{name}:start\n")
    try:
        yield
    finally:
        start_file.unlink()
        module.unlink()
