"""Packs the program into one file, because a task's user or sandbox may not see where dts is installed."""

import io
import zipfile
from pathlib import Path

import dts_client
from common.text.syntax import call_variables

_PACKAGE = "stage5_ops.agents.http.program"
_CLIENT_MODULES = (
    "dialer",
    "errors",
    "interception",
    "pool",
    "proxy",
    "retry_after",
    "strict_response",
    "task_rules",
    "text",
    "tls",
)


def pack_program() -> bytes:
    """Return a zip file that Python can run. Raises OSError."""
    folder = Path(*_PACKAGE.split("."))
    client = Path(dts_client.__file__).parent
    syntax = Path(*call_variables.__name__.split("."))
    packed = io.BytesIO()
    with zipfile.ZipFile(packed, "w") as archive:
        archive.writestr("__main__.py", f"from {_PACKAGE}.main import main\nmain()\n")
        for package in (*folder.parents[:-1], *syntax.parents[:-1], client.name):
            archive.writestr(f"{package}/__init__.py", "")
        for file in Path(__file__).with_name(folder.name).glob("*.py"):
            archive.writestr(f"{folder}/{file.name}", file.read_bytes())
        archive.writestr(f"{syntax}.py", Path(call_variables.__file__).read_bytes())
        for name in _CLIENT_MODULES:
            archive.writestr(f"{client.name}/{name}.py", (client / f"{name}.py").read_bytes())
    return packed.getvalue()
