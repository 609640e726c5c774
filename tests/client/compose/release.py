"""The functions of the manual's rollback. Each writes its name to the file `log` in a folder, or fails."""

import re
from functools import partial
from pathlib import Path
from typing import Any

from dts_client import Client, submittable


def work(folder: str, name: str) -> str:
    with Path(folder, "log").open("a") as log:
        print(name, file=log)
    if Path(folder, f"broken-{name}").exists():
        raise ValueError(f"{name} is broken")
    return f"{name} done"


def migrate(folder: str) -> str:
    return work(folder, "migrate")


def install(folder: str, _version: str) -> str:
    return work(folder, "install")


def uninstall(folder: str) -> str:
    return work(folder, "uninstall")


def revert(folder: str) -> str:
    return work(folder, "revert")


def run_example(folder: Path, client: Client) -> dict[str, Any]:
    """Run the example of examples/rollbacks.md, and return its variables."""
    manual = (Path(__file__).parents[3] / "examples/rollbacks.md").read_text()
    program = re.findall(r"```python\n(migration = .*?)```", manual, re.DOTALL)[0]
    functions: list[Any] = [migrate, install, uninstall, revert]
    names = {function.__name__: submittable(client=client)(partial(function, str(folder))) for function in functions}
    exec(program, names)
    return names
