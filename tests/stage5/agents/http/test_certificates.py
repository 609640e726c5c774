"""A call trusts the CA in SSL_CERT_FILE, and says what is wrong with that file."""

import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from common.domain.status import Status
from common.tls import Tls
from tests.stage5.agents.http.application import serving
from tests.stage5.agents.http.conftest import Caller
from tests.support.certificates import create_certificate, create_issuing_ca

pytestmark = pytest.mark.long


@pytest.fixture
def folder() -> Iterator[Path]:
    """Unlike `tmp_path`, the task's user can read it."""
    with tempfile.TemporaryDirectory() as name:
        Path(name).chmod(0o755)
        yield Path(name)


def test_a_call_accepts_the_issuing_ca_and_explains_other_files(call: Caller, folder: Path) -> None:
    create_issuing_ca(folder)
    files = create_certificate(folder)
    (folder / "other").mkdir()
    mistakes = {
        "": "set SSL_CERT_FILE to a file",
        str(folder / "mistyped"): "No such file or directory",
        str(create_certificate(folder / "other").ca): "add the CA that has issued it",
    }
    with serving(Tls("api", None, files.certificate, files.key).server()) as app:
        for path, advice in mistakes.items():
            assert advice in call({"url": app.url}, env={"SSL_CERT_FILE": path}).result().error
        assert not app.received
        assert call({"url": app.url}, env={"SSL_CERT_FILE": str(files.ca)}).result().status is Status.SUCCESS
