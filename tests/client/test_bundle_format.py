"""Bundles are packed and unpacked whole, or refused."""

import gzip
import hashlib
import io
import json
import os

import pytest

from dts_client import bundle_format
from dts_client.bundle_format import MAX_FILES, MAX_UNPACKED, Entry, InvalidBundle, Reader, bundle_id, pack


def entry(path: str, data: bytes = b"") -> Entry:
    return Entry(path, len(data), hashlib.sha256(data).hexdigest(), False)


def unpacked(named: str, packed: bytes) -> dict[str, bytes]:
    return {file.path: b"".join(content) for file, content in Reader(named, io.BytesIO(packed)).files()}


def unchecked(entries: object, contents: bytes = b"") -> tuple[str, bytes]:
    """Return an id and a bundle as another program would make them."""
    line = json.dumps(entries, separators=(",", ":")).encode() + b"\n"
    return f"sha256:{hashlib.sha256(line).hexdigest()}", gzip.compress(line + contents, 1)


def test_files_come_back_as_they_were_packed() -> None:
    files = {"empty": b"", "large": b"x" * (2**20 + 1), "报表/a b.sql": b"\r\n\0"}
    entries = [entry(*file) for file in files.items()]
    assert unpacked(bundle_id(entries), pack(entries, lambda file: files[file.path])) == files


def test_the_id_is_the_hash_of_the_list_in_one_fixed_form() -> None:
    line = '[["报.py",1,"ab",true]]\n'.encode()
    assert bundle_id([Entry("报.py", 1, "ab", True)]) == f"sha256:{hashlib.sha256(line).hexdigest()}"


@pytest.mark.parametrize(
    ("entries", "message"),
    [
        *(([entry(path)], "relative UTF-8") for path in ("", "/a", "../a", "a/./b", "a\\b", "a\nb", "\udcff")),
        *(([entry(path)], "too long or too deep") for path in ("报" * 86, "a/" * 64 + "a", "/".join(["a" * 250] * 5))),
        *(([entry("b"), entry(path)], "twice, out of order, or below a file") for path in ("b", "a", "b/c")),
        ([Entry("a", -1, "", False)], "negative"),
        ([entry("a", b"1"), Entry("big", MAX_UNPACKED, "", False)], "256 MiB; the largest is big"),
        ([entry("a")] * (MAX_FILES + 1), "10,000 files"),
    ],
)
def test_an_invalid_list_is_refused_by_both_sides(entries: list[Entry], message: str) -> None:
    with pytest.raises(InvalidBundle, match=message):
        pack(entries, lambda _: b"")
    with pytest.raises(InvalidBundle, match=message):
        unpacked(*unchecked(entries))


@pytest.mark.parametrize("listed", [None, [1], [["a"]], [["a", "many", "", False]], [["a", 1e999, "", False]]])
def test_a_bundle_begins_with_a_list(listed: object) -> None:
    with pytest.raises(InvalidBundle, match="does not begin with a list"):
        unpacked(*unchecked(listed))


def test_a_bundle_with_another_id_is_refused() -> None:
    with pytest.raises(InvalidBundle, match="does not match its id"):
        unpacked(bundle_id([entry("a")]), unchecked([entry("b")])[1])


@pytest.mark.parametrize("contents", [b"12", b"124"])
def test_a_wrong_content_is_refused_even_if_nobody_reads_it(contents: bytes) -> None:
    named, packed = unchecked([entry("a", b"123")], contents)
    with pytest.raises(InvalidBundle, match="a does not match"):
        list(Reader(named, io.BytesIO(packed)).files())


def test_a_bundle_that_is_cut_anywhere_is_refused() -> None:
    named, packed = unchecked([entry("a", b"123")], b"123")
    for length in range(len(packed)):
        with pytest.raises(InvalidBundle):
            unpacked(named, packed[:length])


def test_a_bundle_with_more_than_it_lists_is_refused_without_reading_the_rest() -> None:
    named, packed = unchecked([entry("a")])
    stream = io.BytesIO(packed + gzip.compress(bytes(2**20)) * 2000)
    with pytest.raises(InvalidBundle, match="contains more data"):
        list(Reader(named, stream).files())
    assert stream.tell() < len(stream.getvalue()) / 4


def test_too_many_packed_bytes_are_refused_with_the_largest_file(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(bundle_format, "MAX_PACKED", 2**20)
    data = os.urandom(2**20)
    with pytest.raises(InvalidBundle, match="1 MiB packed; the largest is noise"):
        pack([entry("noise", data)], lambda _: data)
