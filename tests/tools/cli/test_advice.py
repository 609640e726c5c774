"""After an answer of the API, a command does not advise to look for a server or a valid token."""

from typing import Any

import pytest
from click.testing import CliRunner

from dts_tools.cli.root import root
from dts_tools.output.exit_codes import ExitCode
from tests.client.test_client import responding, serve  # noqa: F401  # a fixture


@pytest.mark.parametrize(
    ("status", "code", "exit_code", "advice"),
    [
        (503, "UNAVAILABLE", ExitCode.UNREACHABLE, ""),
        (403, "FORBIDDEN", ExitCode.REFUSED, " Ask an admin for a token that allows it; `dts login URL` saves one."),
    ],
)
def test_the_advice_fits_the_answer(
    serve: Any,  # noqa: F811
    status: int,
    code: str,
    exit_code: ExitCode,
    advice: str,
) -> None:
    url = serve(responding((status, {"code": code, "detail": "why"}, {"Retry-After": "0"})))
    result = CliRunner().invoke(root, ["get", "t"], env={"DTS_API_URL": url})
    assert (result.exit_code, result.stderr) == (exit_code, f"dts: why.{advice}\n")
