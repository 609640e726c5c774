"""A podman with its own storage and one image, which is made of this machine's busybox. It uses no network."""

import os
import shutil
import subprocess
import tarfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from dts_tools.lab.until import until

IMAGE = "localhost/dts-test"
CONFIGURATION = """
[containers]
default_ulimits = []
pids_limit = 0
log_driver = "k8s-file"
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
lock_type = "file"
[network]
network_config_dir = "{home}/networks"
"""


class Podman:
    """`home` must be a short path. Containers see its folder `shared` under the same name."""

    def __init__(self, home: Path) -> None:
        self.home = home
        self.shared = home / "shared"
        self.shared.mkdir()
        (home / "containers.conf").write_text(CONFIGURATION.format(home=home))
        storage = f"--root {home}/root --runroot {home}/run --tmpdir {home}/tmp --storage-driver vfs"
        self.program = self._wrapper("podman", storage)
        self.image = f"--network none --pull never --volume {self.shared}:{self.shared} {IMAGE}"
        """The options and the image for `podman run`."""
        with tarfile.open(home / "image.tar", "w", dereference=True) as image:
            for name in ("sh", "sleep"):
                image.add(str(shutil.which("busybox")), f"bin/{name}")
        self.call("import", str(home / "image.tar"), IMAGE)

    def call(self, *arguments: str) -> str:
        return subprocess.check_output([self.program, *arguments], text=True)

    @contextmanager
    def daemon(self) -> Iterator[str]:
        """Run podman's daemon. Yields a PATH on which `docker` is its client."""
        socket = self.home / "socket"
        self._wrapper("docker", f"--url unix://{socket}")
        with subprocess.Popen([self.program, "system", "service", "--time=0", f"unix://{socket}"]) as daemon:
            try:
                until(socket.exists)
                yield f"{self.home}:{os.environ['PATH']}"
            finally:
                daemon.kill()

    def _wrapper(self, name: str, options: str) -> Path:
        path = self.home / name
        command = f'CONTAINERS_CONF={self.home}/containers.conf exec {shutil.which("podman")} {options} "$@"'
        path.write_text(f"#!/bin/sh\n{command}\n")
        path.chmod(0o755)
        return path
