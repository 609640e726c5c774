"""Random valid and invalid requests get the answers that the OpenAPI document describes."""

import json
import os
import re
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from common.domain.parsing.coercion import widen_schema
from stage4_api.api.app import ROUTES
from stage4_api.api.handling.problems import KINDS
from stage4_api.api.reference.client_schemas import schemas_in
from stage4_api.api.reference.openapi import strict_openapi
from tests.stage4.api.conftest import ApiBackend, ApiClient, MakeApi
from tests.support.servers import USUAL, RedisServer

pytestmark = pytest.mark.long

SCHEMATHESIS = "import gc; gc.set_threshold(200_000); from schemathesis.cli import schemathesis; schemathesis()"
"""The command `st`, with fewer garbage collections."""
EXCLUDED = "log/stream"
"""Streams of waiting tasks do not end. They have their own tests."""


@pytest.mark.parametrize(("examples", "cases"), [(2, 175), (4, 350)])
def test_many_requests_are_answered_as_documented(
    redis_of: Callable[[str], RedisServer], make_api: MakeApi, tmp_path: Path, examples: int, cases: int
) -> None:
    backend = ApiBackend(redis_of(USUAL).client())
    api = make_api(backend.service, api_token="s3cret")
    api.headers = {"Authorization": "Bearer s3cret"}
    backend.ends(backend.run(api.submit()))
    # Its own list lacks 414, with which the server refuses a very long parameter.
    refusals = [400, 401, 403, 404, 405, 406, 409, 414, 415, 422, 428, 429, "5xx"]
    (tmp_path / "schemathesis.toml").write_text(f"checks.negative_data_rejection.expected-statuses = {refusals}")
    # The served document would hide undeclared fields in answers, and lacks the other spellings that requests may use.
    document = strict_openapi(ROUTES, tokens=True)
    schemas = document["components"]["schemas"]
    schemas |= {name: widen_schema(schemas[name]) for name in schemas_in(document, "requestBody")}
    (tmp_path / "openapi.json").write_text(json.dumps(document))
    found = subprocess.run(
        [
            *(sys.executable, "-c", SCHEMATHESIS, "run", "openapi.json", "--url", api.server.url),
            *("--header", "Authorization: Bearer s3cret", "--request-timeout", "20", "--no-color"),
            *("--phases", "fuzzing", "--max-examples", str(examples), "--generation-deterministic"),
            # Some rules can't be expressed in a schema, for example that a command must not be blank.
            *("--exclude-checks", "positive_data_acceptance", "--exclude-path-regex", EXCLUDED),
        ],
        cwd=tmp_path,
        env={**os.environ, "COLUMNS": "200"},
        capture_output=True,
        text=True,
        check=False,
    )
    assert found.returncode == 0, found.stdout
    counted = re.search(r"(\d+) generated", found.stdout)
    assert counted, found.stdout
    assert int(counted[1]) >= cases, counted[0]


def test_the_document_has_every_route_and_error(api: ApiClient) -> None:
    document = api("GET", "/api/v1/openapi.json").json
    assert document["openapi"].startswith("3.1")
    assert {(route.method.lower(), route.path) for route in ROUTES} == {
        (method, path) for path, methods in document["paths"].items() for method in methods
    }
    names = [operation["operationId"] for methods in document["paths"].values() for operation in methods.values()]
    assert len(set(names)) == len(names)
    assert {problem["code"] for problem in document["x-problems"]} == set(KINDS)
    assert "timeout" in document["components"]["schemas"]["Submission"]["properties"]


def test_the_documentation_page_loads_nothing_from_other_sites(api: ApiClient) -> None:
    page = api("GET", "/docs")
    assert page.status == 200
    assert page.headers["Content-Type"] == "text/html; charset=utf-8"
    loaded = re.findall(r'(?:src|href)="([^"]+)"', page.body.decode())
    assert "/docs/docs.js" in loaded
    for path in loaded:
        assert path.startswith(("/", "data:"))
        if path.startswith("/"):
            assert api("GET", path).status == 200
    assert "default-src 'none'" in page.headers["Content-Security-Policy"]
    assert "unsafe" not in page.headers["Content-Security-Policy"]
