"""Released names still work: also after a move, and with their arguments in the same order."""

import re
import subprocess
import sys
from importlib import import_module
from pathlib import Path
from pkgutil import resolve_name
from typing import Any

import pytest

from common.moved import MOVED, RENAMED, new_name
from dts_client import RunWarning, Task
from tests.support.doc_pages import ROOT
from tests.upgrade.signatures import ARGUMENTS, SCHEMAS, positional, read, schemas


def test_a_moved_module_is_the_same_object_by_its_old_name() -> None:
    assert [old for old, new in MOVED.items() if import_module(old) is not import_module(new)] == []


def test_everything_that_was_released_can_be_imported() -> None:
    """If this fails: common/moved/ maps old names to new ones."""
    lines = (Path(__file__).parent / "released.txt").read_text().splitlines()
    released = {module: names for module, *names in map(str.split, lines) if module != "#"}
    missing = [f"{old}.{name}" for old, names in released.items() for name in names if not _has(old, name)]
    assert len(released) > 400
    assert missing == []


def _has(module: str, name: str) -> bool:
    return hasattr(import_module(module), name)


def test_positional_arguments_are_as_released() -> None:
    """If this fails: make the new argument or field keyword-only.

    A NamedTuple can't do that. Add its field at the end, with a default, and to its line in released_arguments.txt.
    """
    released = read(ARGUMENTS)
    assert "dts_client.task:Task" in released
    for name, arguments in released.items():
        assert positional(resolve_name(name)) == arguments, f"{name}: keep the order, and make new ones keyword-only"


def test_a_task_takes_its_warnings_in_both_released_positions() -> None:
    warnings = (RunWarning("artifacts", "a file was too large"),)
    old: list[Any] = [*range(28), warnings]
    new: list[Any] = [*range(28), "shop", warnings]
    assert (Task(*old).project, Task(*old).warnings) == ("default", warnings)
    assert (Task(*new).project, Task(*new).warnings) == ("shop", warnings)


def test_the_openapi_document_has_every_released_schema() -> None:
    """If this fails: common/moved/schemas.py maps old names to new ones."""
    released = set(read(SCHEMAS))
    assert "JobRevision" in released
    assert released - set(schemas()) == set()


def test_a_renamed_class_is_the_same_by_its_old_name() -> None:
    for module, names in RENAMED.items():
        for old, new in names.items():
            place, _, name = new.rpartition(":")
            assert getattr(import_module(module), old) is getattr(import_module(place or module), name)


@pytest.mark.parametrize(
    ("package", "name"),
    [
        ("dts_tools.lab.cluster", "Cluster"),
        ("common.registries.zookeeper", "ZooKeeperRegistry"),
        ("stage1_mvp.agent", "Agent"),
        ("stage2_zk.scheduler", "Scheduler"),
        ("stage3_kafka.manager", "Manager"),
    ],
)
def test_a_package_with_the_old_name_of_a_module_has_its_classes(package: str, name: str) -> None:
    assert getattr(import_module(package), name).__name__ == name


@pytest.mark.long
def test_each_released_module_can_be_imported_from_its_old_package() -> None:
    """In a new process, in which no import has bound the old names yet."""
    lines = (Path(__file__).parent / "released.txt").read_text().splitlines()
    modules = [line.split()[0].rpartition(".") for line in lines if not line.startswith("#")]
    program = "\n".join(f"from {package} import {last} as _" for package, _, last in modules if package)
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr


def test_a_moved_program_starts_by_its_old_name(tmp_path: Path) -> None:
    command = [sys.executable, "-m", "stage5_ops.joined_agent", str(tmp_path), "0"]
    done = subprocess.run(command, input="{}", capture_output=True, text=True, check=False)
    assert "no agent has joined" in done.stderr


def test_dts_itself_imports_nothing_by_an_old_name() -> None:
    """mypy would accept that, because of the stubs."""
    statement = re.compile(r"^ *(?:from ([\w.]+) )?import (\([^)]*\)|.*)", re.MULTILINE)
    old = [
        f"{path.relative_to(ROOT)}: {module} {name}"
        for package in ("common", "dts_*", "simulation", "stage*")
        for path in ROOT.glob(f"{package}/**/*.py")
        for module, names in statement.findall(re.sub(r'(?s)""".*?"""', "", path.read_text()))
        for name in re.findall(r"[\w.]+", re.sub(r"#.*| as \w+", "", names))
        if new_name(f"{module}.{name}".lstrip(".")) or name in RENAMED.get(module, ())
    ]
    assert old == []


def test_a_package_is_found_although_its_old_folder_was_left_behind(tmp_path: Path) -> None:
    (tmp_path / "syntax/__pycache__").mkdir(parents=True)
    program = f"""
import common.domain
common.domain.__path__.append({str(tmp_path)!r})
from common.domain.syntax import values
print(values.__name__)
"""
    assert subprocess.check_output([sys.executable, "-c", program], text=True) == "common.text.syntax.values\n"


def test_the_agent_loads_no_table_of_old_names() -> None:
    program = "import sys, stage1_mvp.__main__; print(*sys.modules)"
    loaded = subprocess.check_output([sys.executable, "-c", program], text=True).split()
    assert {"common.moved.modules", "common.moved.names"}.isdisjoint(loaded)
