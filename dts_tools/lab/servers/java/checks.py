"""Checks whether this machine can run ZooKeeper and Kafka."""

from pathlib import Path

from dts_tools.doctor.verdicts import CheckResult, ok, warn
from dts_tools.lab.errors import MissingServer
from dts_tools.lab.servers.java.jars import all_jars, class_path, pinned
from dts_tools.lab.servers.java.runtime import find_java

NAME = "real servers"


def check_java(folder: Path) -> CheckResult:
    """Check Java and the jars in `folder`. It is no problem if nothing is installed, because both are optional."""
    count = sum((folder / jar.name).exists() for jar in all_jars())
    if not count:
        return ok(NAME, "ZooKeeper and Kafka are not installed (`dts infra install`, for `--profile real`)")
    try:
        for role in pinned():
            class_path(role, folder)
    except MissingServer as error:
        return warn(NAME, f"some jars are missing in {folder}", f"{error}")
    try:
        java = find_java()
    except MissingServer as error:
        return warn(NAME, f"{count} jars, but no suitable Java", f"{error}")
    return ok(NAME, f"ZooKeeper and Kafka, {count} jars in {folder}; Java {java.version} at {java.binary}")
