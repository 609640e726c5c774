"""Only dts_client/tls.py builds the TLS contexts of clients, so that all of them accept and refuse the same."""

import ast
import re
from collections.abc import Iterator
from functools import cache

import pytest

from tests.support.doc_pages import ROOT

pytestmark = pytest.mark.long

BUILDS_A_CONTEXT = r"SSLContext\(|create_(?:default|unverified|stdlib)_context|ssl_cafile|CERT_NONE"
TAKES_A_CONTEXT = ("HTTPSConnection", "HTTPSHandler", "SMTP_SSL", "starttls", "urlopen")


@cache
def sources() -> dict[str, str]:
    files = (file for package in ("common", "dts_*", "stage*") for file in ROOT.glob(f"{package}/**/*.py"))
    return {str(file.relative_to(ROOT)): file.read_text() for file in files}


def files_with(pattern: str) -> set[str]:
    return {name for name, text in sources().items() if re.search(pattern, text)}


def calls_without_context(name: str) -> Iterator[str]:
    for node in ast.walk(ast.parse(sources()[name])):
        if not (isinstance(node, ast.Call) and ast.unparse(node.func).endswith(TAKES_A_CONTEXT)):
            continue
        if "context" not in [keyword.arg for keyword in node.keywords]:
            yield f"{name}:{node.lineno}"


def test_no_other_source_builds_a_context() -> None:
    assert files_with(BUILDS_A_CONTEXT) == {"dts_client/tls.py", "common/tls.py"}, "call `trusting`"
    for_servers = re.findall(rf"(?:{BUILDS_A_CONTEXT}).*", sources()["common/tls.py"])
    assert for_servers == ["create_default_context(ssl.Purpose.CLIENT_AUTH)"]


def test_the_standard_library_is_given_a_context() -> None:
    calls = [call for name in files_with("|".join(TAKES_A_CONTEXT)) for call in calls_without_context(name)]
    assert not calls, "pass context=trusting()"


def test_only_these_connections_are_not_verified() -> None:
    assert files_with(r"unverified_context\(") == {
        "dts_client/tls.py",
        # They read the server's CA, and send nothing.
        "dts_tools/cli/server_ca.py",
        "stage5_ops/agents/joined/address.py",
        # It stays on this machine, or has no login and would also send plain text.
        "stage5_ops/automation/notifications/delivery/mail.py",
        # It stays on this machine.
        "stage5_ops/hosting/server/endpoint.py",
    }
