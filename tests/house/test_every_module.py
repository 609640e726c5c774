"""Every module can be imported with the installed versions of the libraries. `.ci/lowest` runs this with the oldest."""

import subprocess
import sys

import pytest

from tests.house.test_imports import PACKAGES
from tests.support.doc_pages import ROOT


@pytest.mark.long
def test_every_module_can_be_imported() -> None:
    # The programs of the course are in folders that are not packages.
    files = [path for one in PACKAGES for path in one.rglob("*.py") if path.with_name("__init__.py").exists()]
    names = [".".join(path.relative_to(ROOT).with_suffix("").parts).removesuffix(".__init__") for path in files]
    assert {"common.registries.zookeeper.client", "common.executors.spans", "dts_simulation.command"} <= set(names)
    program = "import importlib, sys\nfor name in sys.argv[1:]: importlib.import_module(name)\nprint('all imported')"
    done = subprocess.run([sys.executable, "-c", program, *names], capture_output=True, text=True, check=False)
    assert done.stdout == "all imported\n", done.stderr
