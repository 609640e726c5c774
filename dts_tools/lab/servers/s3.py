"""A private S3 server for the archive: SeaweedFS, with its four parts in one process.

https://github.com/seaweedfs/seaweedfs/wiki/Amazon-S3-API
"""

import json
import os
import shlex
import shutil
import subprocess
from collections.abc import Callable, Sequence
from contextlib import closing
from http.client import HTTPConnection, HTTPException
from pathlib import Path

from common.process.linux import is_linux
from dts_tools.lab.errors import MissingServer
from dts_tools.lab.home import ClusterMember
from dts_tools.lab.ports import LOOPBACK, listening_ports
from dts_tools.lab.servers.server import ServerConfig

VERSION = "4.09"
"""4.18 holds back all writes for 15 s after each start."""
BUCKET = ACCESS_KEY = "dts"
SECRET_KEY = "DTS_ARCHIVE_S3_SECRET_KEY"  # noqa: S105  a variable's name
DOMAIN = "s3.test"
"""The server also takes the bucket from a host name below this domain."""
CREATED = "bucket-created"
PARTS = ("s3", "master", "volume", "filer")
"""Each has a port for HTTP and one for gRPC."""
OPTIONS = (
    # The default is the machine's address in its network.
    *(f"-ip={LOOPBACK}", f"-ip.bind={LOOPBACK}", "-dir=.", "-master.telemetry=false", "-master.peers=none"),
    *("-master.volumeSizeLimitMB=1024", "-volume.max=1000", "-volume.minFreeSpace=64MiB", "-volume.preStopSeconds=0"),
    # Without this, the filer would serve all objects without a key, also to scripts of web pages.
    *("-filer", "-filer.localSocket=filer.sock", "-disableHttp"),
    *("-s3", "-s3.config=s3.json", "-s3.localSocket=s3.sock", "-s3.port.iceberg=0", "-s3.iam=false"),
    f"-s3.domainName={DOMAIN}",
)


class S3Server:
    """SeaweedFS with one bucket."""

    role = "s3"
    setting = "DTS_ARCHIVE_FILES"
    ports = 2 * len(PARTS)
    within = 120.0

    def command(self, site: ServerConfig) -> list[str]:
        weed = weed_binary(site.jars)
        key = {"accessKey": ACCESS_KEY, "secretKey": site.password}
        config = site.data / "s3.json"
        config.touch(0o600)
        config.write_text(json.dumps({"identities": [{"name": "dts", "credentials": [key], "actions": ["Admin"]}]}))
        names = [f"-{part}.port{kind}" for kind in ("", ".grpc") for part in PARTS]
        ports = [f"{name}={port}" for name, port in zip(names, site.member.ports, strict=True)]
        run = shlex.join([str(weed), "-logtostderr", "server", *OPTIONS, *ports])
        # SeaweedFS would also accept the keys of the user's own cloud, and send its requests through a proxy.
        unset = "AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY http_proxy https_proxy HTTP_PROXY HTTPS_PROXY"
        steps = f"unset {unset}; cd {shlex.quote(str(site.data))} || exit; {_create_bucket(weed, site)} & exec {run}"
        return ["sh", "-c", steps]

    def address(self, servers: Sequence[ClusterMember]) -> str:
        return f"s3://{BUCKET}/archive"

    def answers(self, site: ServerConfig) -> bool:
        if not (site.data / CREATED).exists() or not set(site.member.ports) <= listening_ports(site.member.pid):
            return False
        return all(_is_healthy(site.member.ports[PARTS.index(part)]) for part in ("s3", "volume"))


def s3_settings(port: int) -> dict[str, str]:
    """Return the settings that clients need besides DTS_ARCHIVE_FILES and the secret key."""
    return {"DTS_ARCHIVE_S3_ENDPOINT": f"http://{LOOPBACK}:{port}", "DTS_ARCHIVE_S3_ACCESS_KEY": ACCESS_KEY}


def weed_binary(jars: Path) -> Path:
    """Return the SeaweedFS that `install_weed` has put beside the jars, or the one on PATH. Raises MissingServer."""
    if found := shutil.which(_installed(jars) / "bin" / "weed") or shutil.which("weed"):
        return Path(found).absolute()
    raise MissingServer("the S3 server SeaweedFS is not installed: dts infra install --only s3")


def install_weed(jars: Path, starting: Callable[[], object] = lambda: None) -> Path:
    """Install SeaweedFS from conda-forge unless it is there, and return its path. Raises MissingServer."""
    try:
        return weed_binary(jars)
    except MissingServer:
        micromamba = shutil.which("micromamba")
    if not micromamba:
        raise MissingServer(
            "SeaweedFS is installed from conda-forge with micromamba, which is not on PATH. Install micromamba "
            f"(https://mamba.readthedocs.io), or put `weed` of SeaweedFS {VERSION} on PATH"
        )
    starting()
    jars.mkdir(parents=True, exist_ok=True)
    # It gets its name only when it is complete. The program is static, so it can be moved.
    draft = _installed(jars).with_name(f"seaweedfs-{os.getpid()}.new")
    channel = ("--override-channels", "--channel", "conda-forge")
    command = [micromamba, "create", "--yes", "--quiet", "--prefix", str(draft), *channel, f"seaweedfs=={VERSION}"]
    try:
        done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
        if done.returncode:
            raise MissingServer(f"micromamba can't install SeaweedFS {VERSION}:\n{done.stderr.strip()[-2000:]}")
        shutil.rmtree(_installed(jars), ignore_errors=True)
        draft.rename(_installed(jars))
    finally:
        shutil.rmtree(draft, ignore_errors=True)
    return weed_binary(jars)


def _create_bucket(weed: Path, site: ServerConfig) -> str:
    """Return a shell command that tries to create the bucket until that has worked, or the server has ended."""
    http, grpc = site.member.ports[: len(PARTS)], site.member.ports[len(PARTS) :]
    options = [
        f"-{part}={LOOPBACK}:{http[at]}.{grpc[at]}" for at, part in enumerate(PARTS) if part in ("master", "filer")
    ]
    # macOS has no `timeout`. There, an alarm that Perl sets ends the program that replaces it.
    limited = "timeout 20" if is_linux() else "perl -e 'alarm 20; exec { $ARGV[0] } @ARGV'"
    shell = f"TMPDIR=. {limited} {shlex.join([str(weed), 'shell', *options])} 2>&1"
    create = f"printf '%s\\n' 's3.bucket.create -name {BUCKET}' s3.bucket.list | {shell} | grep -q '{BUCKET}.size:'"
    return f"while [ ! -e {CREATED} ] && sleep 0.5 && kill -0 $$; do {create} && touch {CREATED}; done"


def _installed(jars: Path) -> Path:
    return jars / f"seaweedfs-{VERSION}"


def _is_healthy(port: int) -> bool:
    try:
        with closing(HTTPConnection(LOOPBACK, port, timeout=0.4)) as connection:
            connection.request("GET", "/healthz")
            return connection.getresponse().status == 200
    except OSError, HTTPException:
        return False
