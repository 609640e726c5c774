"""A download keeps its bytes. Its text is in the declared charset, or else in that of its mark, or else in UTF-8."""

import gzip
import lzma

import pytest

from common.domain.status import Status
from tests.stage5.agents.http.application import Application, head, whole
from tests.stage5.agents.http.conftest import Caller

pytestmark = pytest.mark.long

CSV = "城市,金额\r\n北京,5\r\n"
XML = '<?xml version="1.0" encoding="GBK"?><北/>'
SECRET = "schlüssel-密钥"
FILES = {
    "xz as latin-1": ("text/plain;charset=ISO-8859-1", lzma.compress(b"data")),
    "gzip as utf-16": ("application/gzip;charset=UTF-16", gzip.compress(b"a", mtime=0)),
    "invalid text": ("text/csv;charset=GBK", b"\xff" + CSV.encode("gbk")),
    "no charset": ("text/csv", CSV.encode("gbk")),
}
TEXTS = {
    "windows-1252": ("text/csv;charset=windows-1252", b"M\xfcller;5\n", "Müller;5\n"),
    "windows-1252 with a euro": ("text/csv;charset=windows-1252", b"M\xfcller;5 \x80\n", "Müller;5 €\n"),
    "gbk called gb2312": ("application/vnd.ms-excel;charset=GB2312", "朱镕基".encode("gbk"), "朱镕基"),
    "xml with its own charset": ("text/xml", XML.encode("gbk"), XML),
    "utf-8 with a mark": ("text/csv;charset=UTF-8", CSV.encode("utf-8-sig"), CSV),
    "only a little-endian mark": ("text/csv", f"\ufeff{CSV}".encode("utf-16-le"), CSV),
    "a big-endian mark": ("text/csv;charset=UTF-16", f"\ufeff{CSV}".encode("utf-16-be"), CSV),
    "utf-16 without a mark": ("text/csv;charset=UTF-16", CSV.encode("utf-16-be"), CSV),
    "an unknown charset": ("text/csv;charset=utf8mb4", CSV.encode(), CSV),
}


def in_single_bytes(kind: str, body: bytes, status: int = 200) -> bytes:
    chunks = [b"1\r\n%c\r\n" % byte for byte in body]
    return head("Transfer-Encoding: chunked", f"Content-Type: {kind}", status=status) + b"".join(chunks) + b"0\r\n\r\n"


@pytest.mark.parametrize("case", FILES)
def test_a_file_keeps_its_bytes(case: str, call: Caller, app: Application) -> None:
    kind, body = FILES[case]
    app.answers(in_single_bytes(kind, body))
    attempt = call({"url": app.url}, secret="hunter2hunter2")
    result = attempt.result()
    assert (result.status, result.warnings) == (Status.SUCCESS, ())
    assert attempt.log.encode(errors="surrogateescape") == body


@pytest.mark.parametrize("case", TEXTS)
def test_a_text_keeps_its_bytes_and_its_value_is_decoded(case: str, call: Caller, app: Application) -> None:
    kind, body, text = TEXTS[case]
    app.answers(in_single_bytes(kind, body))
    attempt = call({"url": app.url}, returns="text")
    assert attempt.result().returned == text.removesuffix("\n").removesuffix("\r")
    assert attempt.log.encode(errors="surrogateescape") == body


@pytest.mark.parametrize("order", ["utf-16-le", "utf-16-be"])
@pytest.mark.parametrize(
    ("charset", "mark", "output_encoding"),
    [("UTF-16", "\ufeff", ""), ("UTF-16", "", ""), ("UTF-16", "", "utf-16"), ("UTF-8", "\ufeff", "gbk")],
)
def test_a_secret_is_masked_in_utf_16_whatever_the_header_says(
    order: str, charset: str, mark: str, output_encoding: str, call: Caller, app: Application
) -> None:
    app.answers(in_single_bytes(f"text/xml;charset={charset}", f"{mark}北{SECRET}京 {SECRET}".encode(order)))
    attempt = call({"url": app.url}, secret=SECRET, output_encoding=output_encoding)
    assert attempt.result().status is Status.SUCCESS
    assert attempt.log.encode(errors="surrogateescape").decode(order) == f"{mark}北***京 ***"


@pytest.mark.parametrize("order", ["utf-16-le", "utf-16-be"])
def test_the_error_follows_an_answer_in_its_byte_order(order: str, call: Caller, app: Application) -> None:
    app.answers(in_single_bytes("application/json", '\ufeff{"msg": "bad hunter2hunter2"}'.encode(order), 401))
    attempt = call({"url": app.url}, secret="hunter2hunter2")
    error = attempt.result().error
    assert error.endswith('Its `msg` is "bad ***"')
    assert attempt.log.encode(errors="surrogateescape").decode("utf-16") == f'{{"msg": "bad ***"}}\n{error}\n'


def test_an_answer_in_the_wrong_charset_is_not_quoted(call: Caller, app: Application) -> None:
    app.answers(whole("hunter2hunter2".encode("utf-16-le")))
    error = call({"url": app.url, "expect": {"text": "ok"}}, secret="hunter2hunter2").result().error
    assert error.endswith('does not contain the words "ok"')


def test_a_secret_that_would_not_be_masked_is_not_printed(call: Caller, app: Application) -> None:
    app.answers(whole(f"<{SECRET}>".encode("gbk"), "Content-Type: text/plain;charset=GBK"))
    refused = call({"url": app.url}, secret=SECRET)
    assert "Write `outputEncoding: gbk`" in refused.result().error
    assert "ssel" not in refused.log
    masked = call({"url": app.url}, secret=SECRET, output_encoding="gbk")
    assert (masked.result().status, masked.log) == (Status.SUCCESS, "<***>")


def test_a_wrong_charset_gets_advice_that_helps(call: Caller, app: Application) -> None:
    app.answers(whole(b"5 \x80", "Content-Type: text/csv;charset=utf-8"))
    error = call({"url": app.url}, returns="text", output_encoding="cp1252").result().error
    assert "is not valid utf-8; the application declares that charset" in error
    assert "outputEncoding" not in error


@pytest.mark.parametrize(
    ("path", "kind"), [("/a", "application/gzip"), ("/a.tar.gz?v=1", "application/x-tar"), ("/a.csv.gz", "text/csv")]
)
def test_a_gzip_file_with_a_content_encoding_stays_packed(path: str, kind: str, call: Caller, app: Application) -> None:
    packed = gzip.compress(b"a,b")
    app.answers(whole(packed, f"Content-Type: {kind}", "Content-Encoding: gzip"))
    attempt = call({"url": app.url + path}, returns="text")
    assert attempt.result().returned == "a,b"
    assert attempt.log.encode(errors="surrogateescape") == packed


@pytest.mark.parametrize(("path", "status"), [("/a", 200), ("/a.gz", 403)])
def test_other_packed_answers_are_unpacked_and_masked(path: str, status: int, call: Caller, app: Application) -> None:
    app.answers(whole(gzip.compress(b"<hunter2hunter2>"), "Content-Encoding: gzip", status=status))
    attempt = call({"url": app.url + path}, secret="hunter2hunter2")
    attempt.result()
    assert attempt.log.startswith("<***>")
