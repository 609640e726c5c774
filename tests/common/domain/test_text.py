"""Text saved by editors, PowerShell and browsers is decoded to the same value."""

import pytest

from common.domain.errors import BadText
from common.text.decoding import decode_text, trimmed, with_unix_lines
from common.text.pairs import parse_labels, parse_pairs

TEXT = "naïve: 日本 🚀\nsecond line\n"


@pytest.mark.parametrize(
    "encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-32", "utf-16-le with mark", "utf-16-be with mark"]
)
def test_text_is_decoded_by_its_byte_order_mark(encoding: str) -> None:
    name, _, marked = encoding.partition(" ")
    assert decode_text((("\ufeff" if marked else "") + TEXT).encode(name)) == TEXT


@pytest.mark.parametrize("encoding", ["utf-16-le", "utf-16-be"])
def test_utf_16_without_a_mark_is_refused_with_the_cause(encoding: str) -> None:
    with pytest.raises(BadText, match="NUL bytes, so it is binary, or UTF-16 without a byte order mark"):
        decode_text("set -e\r\necho".encode(encoding))


def test_a_declared_encoding_is_used_even_if_the_bytes_are_valid_utf_8() -> None:
    assert decode_text("é".encode(), declared="latin-1") == "Ã©"


def test_a_doubled_byte_order_mark_is_removed() -> None:
    assert decode_text("\ufeffa".encode("utf-8-sig")) == "a"


@pytest.mark.parametrize("text", ["", "a", "\ufeff", "é", "ab"])
@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_short_text_is_decoded(text: str, encoding: str) -> None:
    assert decode_text(text.encode(encoding)) == text.removeprefix("\ufeff")


@pytest.mark.parametrize(
    ("data", "message"),
    [
        ("one\ntwo\ncafé geheim".encode("latin-1"), "list.txt is not UTF-8 text: line 3 has other bytes"),
        ("第一行\n".encode("gbk"), "list.txt is not UTF-8 text: line 1"),
        ("ab\ncd".encode("utf-16") + b"\x00", "list.txt is not UTF-16 text: line 2"),
        (b"\xef\xbb\xbfa\n\xff", "list.txt is not UTF-8 text: line 2"),
        (b"\xff", "list.txt is not UTF-8 text: line 1"),
    ],
)
def test_other_encodings_are_refused_with_a_hint_and_without_the_content(data: bytes, message: str) -> None:
    with pytest.raises(BadText) as refused:
        decode_text(data, "list.txt")
    assert str(refused.value).startswith(message)
    assert "Save it as UTF-8" in str(refused.value)
    assert "geheim" not in str(refused.value)


def test_windows_line_ends_are_converted() -> None:
    assert with_unix_lines("a\r\nb\r\n\r\n") == "a\nb\n\n"
    assert with_unix_lines("10 %\r20 %\r\n") == "10 %\r20 %\n"


@pytest.mark.parametrize(
    "value", ["secret", " secret ", "secret\r", "secret\r\n", "\ufeffsecret", "\u200bsecret\u00a0 "]
)
def test_invisible_characters_around_a_value_are_removed(value: str) -> None:
    assert trimmed(value) == "secret"


def test_spaces_within_a_value_are_kept() -> None:
    assert trimmed("\n two  words\t") == "two  words"
    assert trimmed(" \r\n") == trimmed("") == ""


@pytest.mark.parametrize("between", [",", ", ", "，", "， ", "、", "；", "; ", " ", "\u3000"])
@pytest.mark.parametrize("sign", ["=", "＝"])
def test_labels_are_split_at_what_people_type_between_them(between: str, sign: str) -> None:
    text = f"role=db{between}zone{sign}b"
    for parse in (parse_labels, parse_pairs):
        assert [(name, value) for name, _, value in parse(text)] == [("role", "db"), ("zone", "b")]


def test_a_label_keeps_the_blanks_and_punctuation_within_its_value() -> None:
    labels = parse_labels("site=北京，海淀, gpu=big a100:80g，")
    assert labels == [("site", "=", "北京，海淀"), ("gpu", "=", "big a100:80g")]
