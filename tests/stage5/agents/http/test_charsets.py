"""A text is converted whatever its Content-Type calls it, and a file keeps its bytes."""

import gzip

import pytest

from common.domain.status import Status
from tests.stage5.agents.http.application import Application, head, whole
from tests.stage5.agents.http.conftest import Caller

pytestmark = pytest.mark.long

CSV = "城市,金额\r\n北京,5\r\n"
EXCEL = "application/vnd.ms-excel;charset="
STREAM = "application/octet-stream;charset="
BOM = b"\xef\xbb\xbf"
LONG_CSV = "id,状态\n" + "1,ok\n" * 300 + "2,失败了\n"
TEXTS: dict[str, tuple[str, bytes, str]] = {
    "excel": (EXCEL + "GBK", CSV.encode("gbk"), CSV),
    "stream": (STREAM + "GBK", CSV.encode("gbk"), CSV),
    "utf-16": (EXCEL + "UTF-16", CSV.encode("utf-16"), CSV),
    "utf-16 without a mark": (STREAM + "UTF-16LE", CSV.encode("utf-16-le"), CSV),
    "latin-1": (EXCEL + "ISO-8859-1", b"M\xfcller;5\n", "Müller;5\n"),
    "cut at the end of the sample": (EXCEL + "GBK", ("北a" + "京" * 2000).encode("gbk"), "北a" + "京" * 2000),
    "long ascii beginning": (EXCEL + "GBK", b"1,2\n" * 2000 + CSV.encode("gbk"), "1,2\n" * 2000 + CSV),
    "gbk that is also utf-8": (EXCEL + "GBK", "茅台".encode("gbk"), "茅台"),
    "a name in gbk that is also utf-8": (EXCEL + "GBK", "id,name\n1,郑伟\n".encode("gbk"), "id,name\n1,郑伟\n"),
    "gbk long after a header that is also utf-8": (EXCEL + "GBK", LONG_CSV.encode("gbk"), LONG_CSV),
    "gbk whose first line is also utf-8": (EXCEL + "GBK", f"茅台\n{CSV}".encode("gbk"), f"茅台\n{CSV}"),
    "windows-1252": (EXCEL + "windows-1252", b"M\xfcller;5 \x80\n", "Müller;5 €\n"),
    "hive's separator": (STREAM + "GBK", "北京\x015\n".encode("gbk"), "北京\x015\n"),
    "invalid byte in text": ("text/csv;charset=GBK", b"\xff" + CSV.encode("gbk"), "\ufffd" + CSV),
    "invalid byte in json": ("application/json;charset=GBK", b'"\xb1\xb1\xff"', '"北\ufffd"'),
    "the euro sign of windows": (EXCEL + "GBK", CSV.encode("gbk") + b"\x80 5\n", CSV + "\ufffd 5\n"),
    "field cut in a character": (EXCEL + "GBK", CSV.encode("gbk") + b"\xd5,3\n", CSV + "\ufffd,3\n"),
    "late invalid byte": (EXCEL + "GBK", CSV.encode("gbk") * 99 + b"\xff", CSV * 99 + "\ufffd"),
    "nul in text": ("text/plain;charset=GBK", "北\0".encode("gbk"), "北\0"),
    "mark without a charset": ("application/csv", BOM + CSV.encode(), CSV),
}
"""The type, the body, and the output that 0.21.1 gave."""
ZIP = b"PK\3\4" + bytes(range(256))
FILES: dict[str, tuple[str, bytes]] = {
    "zip": (STREAM + "GBK", ZIP),
    "zip as a page": ("text/html;charset=ISO-8859-1", ZIP),
    "xls": (EXCEL + "GBK", b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1" + bytes(16)),
    "pdf without nul": ("application/pdf;charset=ISO-8859-1", b"%PDF-1.4\n%\xe2\xe3\xcf\xd3\n1 0 obj\n"),
    "png": ("image/png;charset=ISO-8859-1", b"\x89PNG\r\n\x1a\n\0\0\0\rIHDR\xff"),
    "gzip": ("application/gzip;charset=UTF-16", gzip.compress(b"a", mtime=0)),
    "unknown format": (STREAM + "windows-1251", b"DATA\xe0\0\xe1"),
    "short key": (STREAM + "ISO-8859-1", b"\xe7\x91\xfa\x41"),
    "installer": (STREAM + "ISO-8859-1", b"#!/bin/sh\n" * 500 + ZIP),
    "other charset": (STREAM + "GBK", b"5 \xff\n"),
    "utf-8 from tomcat": (STREAM + "ISO-8859-1", "name\nMüller\n".encode()),
    "utf-8 called gbk": (EXCEL + "GBK", "北京,5\n".encode()),
    "umlaut called gbk": (EXCEL + "GBK", "name\nMüller\n".encode()),
    "umlaut called windows-1252": (EXCEL + "windows-1252", "name\nMüller\n".encode()),
    "degrees called windows-1252": (EXCEL + "windows-1252", "5 °\n".encode()),
    "umlaut called utf-16": (EXCEL + "UTF-16", "Müller;50\n".encode()),
    "utf-8 with a mark": (STREAM + "UTF-8", BOM + CSV.encode()),
    "pdf after the empty lines of a jsp": (STREAM + "ISO-8859-1", b"\r\n\r\n%PDF-1.4\n%\xe2\xe3\xcf\xd3\n1 0 obj\n"),
    "gif": ("image/gif;charset=ISO-8859-1", b"GIF89a\x01\0\x01\0\xf0\0\0\xff\xff\xff"),
    "xml with its own charset": (STREAM + "ISO-8859-1", '<?xml version="1.0" encoding="GBK"?><北/>'.encode("gbk")),
    "no charset": ("application/vnd.ms-excel", CSV.encode("gbk")),
}


def in_chunks(kind: str, body: bytes, size: int) -> bytes:
    pieces = [body[start : start + size] for start in range(0, len(body), size)]
    chunks = [b"%x\r\n%b\r\n" % (len(piece), piece) for piece in (*pieces, b"")]
    return head("Transfer-Encoding: chunked", f"Content-Type: {kind}") + b"".join(chunks)


@pytest.mark.parametrize("chunk_size", [1, 100_000])
@pytest.mark.parametrize("case", TEXTS)
def test_a_text_reaches_the_output_as_utf_8(case: str, chunk_size: int, call: Caller, app: Application) -> None:
    kind, body, text = TEXTS[case]
    app.answers(in_chunks(kind, body, chunk_size))
    attempt = call({"url": app.url})
    result = attempt.result()
    assert (result.status, attempt.log) == (Status.SUCCESS, text)
    assert bool(result.warnings) == ("\ufffd" in text)


@pytest.mark.parametrize("chunk_size", [1, 100_000])
@pytest.mark.parametrize("case", FILES)
def test_a_file_keeps_its_bytes(case: str, chunk_size: int, call: Caller, app: Application) -> None:
    kind, body = FILES[case]
    app.answers(in_chunks(kind, body, chunk_size))
    attempt = call({"url": app.url})
    result = attempt.result()
    assert (result.status, list(result.warnings)) == (Status.SUCCESS, [])
    assert attempt.log.encode(errors="surrogateescape") == body


def test_a_text_that_breaks_off_is_printed_as_far_as_it_came(call: Caller, app: Application) -> None:
    app.answers(whole("北京,5".encode("gbk"), f"Content-Type: {EXCEL}GBK")[:-1])
    attempt = call({"url": app.url})
    assert attempt.result().status is Status.FAILED
    assert attempt.log.startswith("北京,\n")
