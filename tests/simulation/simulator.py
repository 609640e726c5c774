"""Runs programs in forks of one simulation, because loading all stages takes longer than most runs."""

import inspect
import json
import os
import pkgutil
import sys
import traceback
from contextlib import redirect_stdout
from io import StringIO
from types import CodeType

from common.store import scripts
from common.store.scripts import linker
from dts_simulation.guards.catalogue import GUARDS, Edit
from dts_simulation.guards.removal import ROOT, locate
from dts_simulation.plan import ClusterSize, Plan
from dts_simulation.run import run_plan, simulation


def edit_script(file: str, edit: Edit) -> None:
    package = file.partition("/scripts/")[0]
    linker.snapshot(f"{package}/scripts".replace("/", "."))
    name = file.removesuffix(".lua").replace("/", ".")
    linker.FILE_CONTENTS[name] = linker.FILE_CONTENTS[name].replace(edit.old.encode(), edit.new.encode())
    linker.read.cache_clear()
    scripts.source.cache_clear()


def edit_function(file: str, line: int, edit: Edit) -> None:
    """Replace the code of the loaded function or method that has this line."""
    code = compile((ROOT / file).read_text().replace(edit.old, edit.new), file, "exec")
    # The code of modules and classes lacks this flag.
    while not code.co_flags & inspect.CO_NEWLOCALS:
        code = [part for part in code.co_consts if isinstance(part, CodeType) and part.co_firstlineno <= line][-1]
    module = file.removesuffix(".py").replace("/", ".")
    inspect.unwrap(pkgutil.resolve_name(f"{module}:{code.co_qualname}")).__code__ = code


def remove_guard(name: str) -> None:
    for edit in GUARDS[name].edits:
        change = locate(edit)
        if change.file.endswith(".lua"):
            edit_script(change.file, edit)
        else:
            edit_function(change.file, change.line, edit)


def answer(program: str, without: str) -> dict[str, str]:
    try:
        if without:
            remove_guard(without)
        with redirect_stdout(StringIO()) as output:
            exec(program, {})
    except Exception:  # noqa: BLE001 - the test fails with it
        return {"error": traceback.format_exc()}
    return {"output": output.getvalue()}


def main() -> None:
    """Answer each line of JSON with one."""
    with simulation():
        # The first run links scripts and builds schemas.
        run_plan(Plan(1, 5, ClusterSize(tasks=2)))
        for line in sys.stdin:
            if not os.fork():
                sys.stdout.write(json.dumps(answer(**json.loads(line))) + "\n")
                sys.stdout.flush()
                os._exit(0)
            _, status = os.wait()
            assert status == 0


if __name__ == "__main__":
    main()
