"""A host for containers: a podman with its own storage and network namespace, under the name `docker`.

No image is pulled. The Dockerfile's base is replaced by a minimal Debian with Debian's Python.
`python -m tests.stage5.deploy.container_host FOLDER` makes such a host for experiments, with the image of HEAD.
"""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

from tests.stage1.podman import CONFIGURATION

ROOT = Path(__file__).parents[3]
DOCKERFILE = "stage5_ops/deploy/Dockerfile"
ADDRESS = "10.88.0.1"
"""The address of the host on podman's bridge."""
_DOCKER = """#!/bin/sh
export CONTAINERS_CONF={home}/containers.conf
podman="{podman} --root {home}/root --runroot {home}/run --tmpdir {home}/tmp --storage-driver overlay"
if [ "$1" = build ]; then
    shift
    # Only a build needs this machine's network, for its packages.
    exec nsenter --net={home}/outside $podman build --network host --pull-never --layers=false "$@"
fi
exec nsenter --net={home}/net $podman "$@"
"""
_BASE = """
packed=$({root}/.ci/debian)
mkdir base && cd base
# As in Python's own images, there is no bytecode, and the programs that pip installs are on the PATH.
tar --extract --numeric-owner --file "$packed" --exclude __pycache__
ln -s /opt/python/bin/uv usr/local/bin/uv
echo force-unsafe-io > etc/dpkg/dpkg.cfg.d/quick
echo 'Acquire::Languages "none";' > etc/apt/apt.conf.d/quick
cp /etc/ssl/certs/ca-certificates.crt etc/host-certificates.crt
tar --create --numeric-owner . | ../bin/docker import "$@" - docker.io/library/{name} >/dev/null
cd .. && rm -rf base
"""


def base_name() -> str:
    """Return the name of the Dockerfile's base image."""
    (name,) = set(re.findall(r"^FROM (\S+)", (ROOT / DOCKERFILE).read_text(), re.MULTILINE))
    return str(name)


class ContainerHost:
    """`home` must be a short path. Bridges, firewall rules and published ports exist only in its namespace."""

    KILL_AND_REMOVE = "docker rm --force --time 0"
    """Removes the containers that follow it, without a signal that they could handle."""
    NO_ACCOUNT = "--passwd=false"
    """The option of `run` with which a `--user` gets no entry in /etc/passwd, as in Docker."""

    def __init__(self, home: Path) -> None:
        self.home = home
        self.docker = home / "bin/docker"
        self.docker.parent.mkdir(parents=True)
        self._shell("touch net outside; mount --bind /proc/$$/ns/net outside; unshare --net=net ip link set lo up")
        self._set_up_engine()
        self.docker.chmod(0o755)

    def import_base(self) -> None:
        """Store the stand-in under the name of the Dockerfile's base. It reaches packages as this machine does."""
        variables = dict.fromkeys(("PIP_CERT", "SSL_CERT_FILE"), "/etc/host-certificates.crt")
        variables["PATH"] = "/usr/local/bin:/usr/sbin:/usr/bin"
        variables["LANG"] = "C.UTF-8"
        if index := os.environ.get("PIP_INDEX_URL"):
            variables |= dict.fromkeys(("PIP_INDEX_URL", "UV_DEFAULT_INDEX"), index)
        changes = [f"--change=ENV {variable}={value}" for variable, value in variables.items()]
        self._shell(_BASE.format(root=f"'{ROOT}'", name=base_name()), *changes)

    def run(self, script: str) -> str:
        """Run a shell script on the host, in `home`, and return its standard output. It must succeed."""
        shell = ["bash", "-eo", "pipefail", "-c", f'sudo() {{ "$@"; }}; {script}']
        done = subprocess.run(
            ["nsenter", f"--net={self.home}/net", *shell],
            cwd=self.home,
            env=os.environ | {"PATH": f"{self.docker.parent}:{os.environ['PATH']}", "no_proxy": f"127.0.0.1,{ADDRESS}"},
            input="",
            capture_output=True,
            text=True,
            check=False,
        )
        assert done.returncode == 0, f"{script}\n{done.stdout}{done.stderr}"
        return done.stdout

    def close(self) -> None:
        """Remove the containers, the namespace and `home`."""
        self.remove_containers()
        self._stop_engine()
        self._shell("umount net outside")
        shutil.rmtree(self.home)

    def remove_containers(self) -> None:
        self.run(f"docker ps --all --quiet | xargs --no-run-if-empty {self.KILL_AND_REMOVE}")

    def _set_up_engine(self) -> None:
        self.docker.write_text(_DOCKER.format(home=self.home, podman=shutil.which("podman")))
        (self.home / "containers.conf").write_text(CONFIGURATION.format(home=self.home))

    def _stop_engine(self) -> None:
        self._shell("umount --quiet root/overlay || true")

    def _shell(self, script: str, *arguments: str) -> None:
        subprocess.run(["bash", "-eo", "pipefail", "-c", script, "bash", *arguments], cwd=self.home, check=True)


if __name__ == "__main__":
    host = ContainerHost(Path(sys.argv[1]).absolute())
    host.import_base()
    build = f"git archive HEAD | {host.docker} build -f {DOCKERFILE} -t dts:local -"
    subprocess.run(build, shell=True, cwd=ROOT, check=True)
