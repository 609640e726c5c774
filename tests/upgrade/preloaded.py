"""The process from which tests/stage5/processes.py forks the earlier release in the folder $PYTHONPATH."""

import atexit
import os
import sys
from importlib import import_module

from stage5_ops.base.children import die_with

PACKAGES = ("common", "dts_", "stage")
SOURCE = os.environ["PYTHONPATH"]

# The fork server has started in the checkout, and has loaded a few modules from there.
sys.meta_path[:] = [finder for finder in sys.meta_path if not finder.__module__.startswith(PACKAGES)]
for name in [name for name in sys.modules if name.startswith(PACKAGES)]:
    del sys.modules[name]
sys.path.insert(0, SOURCE)
os.chdir(SOURCE)
stage = import_module("stage5_ops.__main__")
assert str(stage.__file__).startswith(SOURCE)


def main() -> None:
    """Run `dts` or `stage5_ops`, whichever the first argument names."""
    die_with(os.getppid())
    atexit.register(sys.stdout.flush)
    sys.argv = sys.argv[1:]
    (import_module("dts_start").command if sys.argv[0] == "dts" else stage.main)()
