"""The process that tests/stage5/processes.py forks from. Its crash point is in the file `failpoint` of a fork's cwd.

It has done the work of a first use, so a fork hides faults of that. Tests with `AS_INSTALLED` find them.
"""

import atexit
import ctypes
import importlib
import os
import pkgutil
import re
import sys
import tempfile
import traceback
from contextlib import closing
from pathlib import Path

from pydantic import BaseModel

import dts_start
from common.process import failpoints
from stage5_ops.base.children import die_with
from tests.support.patience import LIMITS, PATIENCE

os.environ[failpoints.VARIABLE] = "@failpoint"
importlib.reload(failpoints)

for package in map(importlib.import_module, ("stage5_ops", "stage4_api.api", "dts_tools.cli", "dts_client")):
    for module in pkgutil.walk_packages(package.__path__, f"{package.__name__}."):
        if not re.search(r"\.(__main__|lesson|pytest_plugin|migrations\.)", module.name):
            importlib.import_module(module.name)
for name in ("stage5_ops.__main__", "alembic.command", "psycopg", "sqlalchemy.dialects.sqlite", "encodings.idna"):
    importlib.import_module(name)
for module_name, _, name in (limit.rpartition(".") for limit in LIMITS):
    setattr(sys.modules[module_name], name, PATIENCE)


def _warm_up() -> None:
    """Fill the caches that each server would fill at its start: those of a first migration, and the Lua scripts."""
    # Only now, because a module binds its crash points when it is imported.
    from common.store import scripts
    from stage5_ops.history.archive.sql.database import ArchiveDatabase

    with tempfile.TemporaryDirectory() as folder, closing(ArchiveDatabase(f"sqlite:///{folder}/a.db")) as database:
        database.prepare()
    for script in Path(scripts.__file__).parent.glob("*.lua"):
        if script.stem not in ("hooks", "prelude"):
            scripts.source(script.stem, scripts.__name__)


def _build_models(base: type[BaseModel]) -> None:
    """Build the deferred models, which each process would build on their first use."""
    for model in base.__subclasses__():
        if model.model_config.get("defer_build"):
            model.model_rebuild(raise_errors=False)
        _build_models(model)


_warm_up()
_build_models(BaseModel)


def _run_code() -> None:
    """Act like `python -c`."""
    try:
        exec(sys.argv.pop(1), {"__name__": "__main__"})
    except Exception:  # noqa: BLE001
        traceback.print_exc()
        sys.exit(1)
    sys.exit(0)


def main() -> None:
    """Run `dts …`, `stage5_ops …` or `-c CODE …`, as the arguments say, in the network namespace $TEST_NETWORK."""
    die_with(os.getppid())
    atexit.register(sys.stdout.flush)
    if network := os.environ.pop("TEST_NETWORK", ""):
        with open(network) as namespace:  # noqa: PTH123
            assert ctypes.CDLL(None).setns(namespace.fileno(), 0) == 0
    sys.argv = list(sys.argv[1:])
    programs = {"dts": dts_start.command, "stage5_ops": sys.modules["stage5_ops.__main__"].main, "-c": _run_code}
    try:
        programs[sys.argv[0]]()
    except SystemExit as leaving:
        if isinstance(code := leaving.code or 0, int):
            # To free all these modules would take longer than most commands.
            atexit._run_exitfuncs()
            os._exit(code)
        raise
