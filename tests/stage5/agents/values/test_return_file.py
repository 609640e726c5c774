"""What a command may leave in $TASK_RETURN."""

import json
import os
from collections.abc import Callable
from pathlib import Path

import pytest

from common.domain.errors import InvalidTask
from common.domain.result import LARGEST_RETURN
from common.domain.task import Submission
from dts_client.task_rules import WITH_RETURNS
from stage5_ops.agents.values.return_file import read_return


def read(folder: Path, data: bytes, returns: str, *secrets: str) -> object:
    (folder / "return").write_bytes(data)
    return json.loads(read_return(folder / "return", returns, os.geteuid(), secrets))


@pytest.mark.long
def test_each_format_gives_its_value(tmp_path: Path) -> None:
    assert read(tmp_path, b'\xef\xbb\xbf {"a": [1.5, null]}\n', "json") == {"a": [1.5, None]}
    assert read(tmp_path, b" 007\n1\r\n", "text") == " 007\n1"
    assert read(tmp_path, "a b\r\n\n报\u2028告\n".encode(), "lines") == ["a b", "报\u2028告"]
    assert (read(tmp_path, b"", "lines"), read(tmp_path, b"", "text")) == ([], "")
    assert read(tmp_path, b"x\nab1\ncd2\nef3\n", "lines", "ab1\ncd2\nef3") == ["x", "***"]


@pytest.mark.long
def test_an_invalid_value_is_explained(tmp_path: Path) -> None:
    for data, why in {
        b"\n": "it is empty",
        b"1\n2": "line 2, column 1",
        b"[NaN]": "NaN",
        b"1e999": "too large",
        b'"\xff"': "not UTF-8 at byte 1",
        b'"\\ud800"': "not valid Unicode",
        b"[" * 101 + b"]" * 101: "100 levels",
        b"[" * 500_000: "100 levels",
        b" " * LARGEST_RETURN + b"1": "more than 4,194,304 bytes",
    }.items():
        with pytest.raises(ValueError, match=why):
            read(tmp_path, data, "json")


@pytest.mark.long
@pytest.mark.parametrize("make", [os.mkfifo, Path.mkdir, lambda path: path.symlink_to(__file__), lambda _: None])
def test_only_a_regular_file_is_read(tmp_path: Path, make: Callable[[Path], None]) -> None:
    make(tmp_path / "return")
    with pytest.raises(ValueError, match=r"not a regular file|directory|not written"):
        read_return(tmp_path / "return", "text", os.geteuid())


def test_a_file_of_another_user_is_not_read(tmp_path: Path) -> None:
    (tmp_path / "return").touch()
    with pytest.raises(ValueError, match="of the task's user"):
        read_return(tmp_path / "return", "text", os.geteuid() + 1)


@pytest.mark.long
def test_a_function_returns_only_json_and_as_much_as_a_command() -> None:
    with pytest.raises(InvalidTask, match="returns: a function always returns JSON"):
        Submission.of(type="CALL", content="a:b", returns="lines")
    assert WITH_RETURNS == LARGEST_RETURN


@pytest.mark.long
@pytest.mark.parametrize("data", [b"a\n  \nb c\n", b"a\rb c\r", b"a\r\r\nb c\r\r\n", b"a\r\n\t\r\nb c\r"])
def test_lines_have_any_line_end_and_blank_ones_are_no_items(tmp_path: Path, data: bytes) -> None:
    assert read(tmp_path, data, "lines") == ["a", "b c"]


@pytest.mark.long
@pytest.mark.parametrize("data", [b"./a\0./b\0", "a\nb\n".encode("utf-16-le")], ids=["print0", "UTF-16"])
def test_lines_with_nul_are_refused(tmp_path: Path, data: bytes) -> None:
    with pytest.raises(ValueError, match="has NUL"):
        read(tmp_path, data, "lines")
