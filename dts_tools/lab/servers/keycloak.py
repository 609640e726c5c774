"""A private Keycloak, to try and test the login by OpenID Connect. It has only its admin, and serves plain HTTP.

https://www.keycloak.org/server/configuration
"""

import os
import shlex
import shutil
import subprocess
from collections.abc import Callable, Sequence
from contextlib import closing
from http.client import HTTPConnection, HTTPException
from pathlib import Path

from dts_tools.lab.errors import MissingServer
from dts_tools.lab.home import ClusterMember
from dts_tools.lab.ports import LOOPBACK, listening_ports
from dts_tools.lab.servers.java.install import locked
from dts_tools.lab.servers.java.jars import Jar
from dts_tools.lab.servers.java.runtime import find_java
from dts_tools.lab.servers.jvm import SMALL_AND_QUICK
from dts_tools.lab.servers.server import ServerConfig

DISTRIBUTION = Jar(
    "org.keycloak",
    "keycloak-quarkus-dist",
    "26.7.3",
    size=176_448_763,
    sha256="77657f30b7e90d70f727712ce1c967f430fd6a5e9f458d32d8c6df0635345f47",
    extension="tar.gz",
)
PASSWORD = "KC_BOOTSTRAP_ADMIN_PASSWORD"  # noqa: S105  a variable's name
"""Keycloak reads it at its first start, for the user `admin`."""
PASSWORD_FILE = "admin-password"  # noqa: S105  a file's name
THREADS = "io.quarkus.bootstrap.forkjoin.QuarkusForkJoinWorkerThreadFactory"
JAVA_OPTIONS = (
    # Those of Keycloak's kc.sh. That script would stay the parent of Java, and get the signals of `dts fault`.
    "-Djava.util.logging.manager=org.jboss.logmanager.LogManager",
    f"-Djava.util.concurrent.ForkJoinPool.common.threadFactory={THREADS}",
    *("-Dpicocli.disable.closures=true", "-Dfile.encoding=UTF-8", "-Duser.language=en", "-Duser.country=US"),
    *(f"--add-opens=java.base/java.{name}=ALL-UNNAMED" for name in ("util", "util.concurrent", "security", "lang")),
    "--enable-native-access=ALL-UNNAMED",
)


class KeycloakServer:
    """Keycloak with its database in a file."""

    role = "keycloak"
    setting = "KEYCLOAK_URL"
    ports = 1
    within = 600.0

    def command(self, site: ServerConfig) -> list[str]:
        libraries = site.data / "lib"
        installed = keycloak_folder(site.jars)
        # Keycloak finds its build in its home. The installation itself is shared, and stays unchanged.
        libraries.unlink(missing_ok=True)
        libraries.symlink_to(installed / "lib")
        (site.data / PASSWORD_FILE).touch(0o600)
        (site.data / PASSWORD_FILE).write_text(site.password)
        return _command(
            site.data,
            *("start", "--optimized", "--cache=local", "--bootstrap-admin-username=admin", "--http-enabled=true"),
            *(f"--http-host={LOOPBACK}", f"--http-port={site.member.port}"),
            f"--hostname={self.address([site.member])}",
        )

    def address(self, servers: Sequence[ClusterMember]) -> str:
        return f"http://{LOOPBACK}:{servers[0].port}"

    def answers(self, site: ServerConfig) -> bool:
        if site.member.port not in listening_ports(site.member.pid):
            return False
        try:
            with closing(HTTPConnection(LOOPBACK, site.member.port, timeout=1)) as connection:
                connection.request("GET", "/realms/master")
                return connection.getresponse().status == 200
        except OSError, HTTPException:
            return False


def kept_password(data: Path) -> dict[str, str]:
    """Return the variable with the admin's password if a Keycloak has left its data, which needs that password."""
    file = data / KeycloakServer.role / PASSWORD_FILE
    return {PASSWORD: file.read_text()} if file.is_file() else {}


def keycloak_folder(jars: Path) -> Path:
    """Return the Keycloak that `install_keycloak` has put beside the jars. Raises MissingServer."""
    if not _installed(jars).is_dir():
        raise MissingServer("Keycloak is not installed: dts infra install --only keycloak")
    return _installed(jars)


def install_keycloak(
    jars: Path, download: Callable[[Jar, Path], object], building: Callable[[], object] = lambda: None
) -> Path:
    """Download, unpack and build Keycloak unless it is there, and return its folder. Raises MissingServer.

    `download` stores a checked file in a folder. Without the build, each start would take twice as long.
    """
    find_java()
    with locked(jars):
        if not _installed(jars).is_dir():
            # An interrupted download continues there. The server gets its name only when it is complete.
            work = jars / f"{_installed(jars).name}.new"
            download(DISTRIBUTION, work)
            building()
            draft = work / "server"
            shutil.rmtree(draft, ignore_errors=True)
            draft.mkdir()
            _run(
                "unpacked", ["tar", "-xzf", f"../{DISTRIBUTION.name}", "--strip-components=1", "--no-same-owner"], draft
            )
            _run("built", _command(draft, "build", "--db=dev-file"), draft)
            draft.rename(_installed(jars))
            shutil.rmtree(work)
    return _installed(jars)


def _command(home: Path, *words: str) -> list[str]:
    java = [str(find_java().binary), "-Xmx768m", *SMALL_AND_QUICK, *JAVA_OPTIONS, f"-Dkc.home.dir={home}"]
    main = ["-Djava.io.tmpdir=.", "-cp", "lib/quarkus-run.jar", "io.quarkus.bootstrap.runner.QuarkusEntryPoint"]
    # Keycloak would also take the settings of the user's own Keycloak, and look for SSSD on the system's D-Bus.
    foreign = [name for name in os.environ if name.startswith(("KC_", "KCRAW_", "QUARKUS_")) and name != PASSWORD]
    environment = [*(f"-u{name}" for name in foreign), "LC_ALL=C.UTF-8", "DBUS_SYSTEM_BUS_ADDRESS=unix:path=none"]
    return [
        "sh",
        "-c",
        f"cd {shlex.quote(str(home))} && exec {shlex.join(['env', *environment, *java, *main, *words])}",
    ]


def _run(participle: str, command: Sequence[str], folder: Path) -> None:
    done = subprocess.run(command, cwd=folder, stdin=subprocess.DEVNULL, capture_output=True, check=False)
    if done.returncode:
        output = (done.stdout + done.stderr).decode(errors="replace").strip()[-2000:]
        raise MissingServer(
            f"Keycloak can't be {participle} in {folder}. It needs 400 MB of disk and 1 GB of memory; then run "
            f"`dts infra install --only keycloak` again:\n{output}"
        )


def _installed(jars: Path) -> Path:
    return jars / f"keycloak-{DISTRIBUTION.version}"
