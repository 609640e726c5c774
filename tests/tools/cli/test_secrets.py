"""Error messages contain no secrets."""

import pytest

from dts_tools.cli.errors import report_error
from dts_tools.output.exit_codes import ExitCode


def test_a_stack_trace_contains_no_secrets(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    monkeypatch.setenv("DTS_API_TOKEN", "geheim-1")
    monkeypatch.setenv("DTS_REDIS_URL", "redis://:geheim-2@h/0")
    # Libraries put refused headers and addresses into their errors.
    error = ValueError("Invalid header value b'Bearer geheim-1' to geheim-2 at redis://:geheim-3@h/0")
    assert report_error(error) is ExitCode.BUG
    stderr = capsys.readouterr().err
    assert "Invalid header value b'Bearer ***' to *** at redis://:***@h/0" in stderr
    assert "geheim" not in stderr
