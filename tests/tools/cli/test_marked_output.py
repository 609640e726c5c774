"""A terminal shows output in the encoding of its byte order mark."""

import pytest

from dts_tools.cli.views import output


@pytest.mark.parametrize("order", ["utf-16-le", "utf-16-be"])
def test_a_terminal_decodes_all_parts_by_the_first_one(
    order: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(output, "on_terminal", lambda: True)
    data = "\ufeff北京,5\n".encode(order)
    terminal = output.TaskOutput()
    terminal.write(data[:5])
    terminal.write(data[5:])
    terminal.end()
    assert capsys.readouterr().out.strip() == "北京,5"
