"""Maven and the TypeScript compiler. Run this module to download all that the tests need for them."""

import os
import shutil
import subprocess
from pathlib import Path
from tempfile import TemporaryDirectory

EXAMPLE = Path(__file__).parents[3] / "examples" / "spring-boot"
JAVA_STARTER = Path(__file__).parents[3] / "dts_tools" / "course" / "starters" / "java"
QUICK_JVM = ("-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC")
"""These programs end before the optimizing compiler would pay off."""
MAVEN = ("mvn", "--batch-mode", "--quiet")
TSC = ("npm", "exec", "--yes", "--prefer-offline", "--ignore-scripts", "--package=typescript@7.0.2", "--", "tsc")


def run(folder: Path, *command: str | Path, **variables: str) -> str:
    """Run a command that must succeed, and return its output."""
    env = os.environ | variables
    env["MAVEN_OPTS"] = " ".join([env.get("MAVEN_OPTS", ""), *QUICK_JVM])
    done = subprocess.run(command, cwd=folder, env=env, capture_output=True, text=True, timeout=900, check=False)
    assert done.returncode == 0, done.stdout[-8000:] + done.stderr[-8000:]
    return done.stdout


def download() -> None:
    """Build the Maven projects without their sources. That takes the plug-ins and libraries of the real builds."""
    with TemporaryDirectory() as folder:
        shutil.copy(JAVA_STARTER / "pom.xml", folder)
        run(Path(folder), *MAVEN, "package")
    with TemporaryDirectory() as folder:
        shutil.copy(EXAMPLE / "pom.xml", folder)
        run(Path(folder), *MAVEN, "package", "-Dcodegen.skip")
        run(Path(folder), *TSC, "--version")


if __name__ == "__main__":
    download()
