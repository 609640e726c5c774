"""Secrets are replaced with *** in output, errors and returned values, in the forms in which programs print them."""

import base64
import html
import json
import random
import shlex
import sys
from collections.abc import Callable, Iterable
from itertools import pairwise
from urllib.parse import quote, quote_plus

import pytest

from common.domain.result import Result
from common.domain.status import Status
from stage5_ops.access.secrets.forms import SHORTEST_MASKED, is_masked, printed_forms
from stage5_ops.agents.secrets import patterns
from stage5_ops.agents.secrets.output import MaskedOutput
from stage5_ops.agents.secrets.results import ResultMasker

VALUE = "pä55 w/rd'\"\\<&>?~密"
KEY = "-----BEGIN KEY-----\nMIIEvQIBADANBgkqhkiG9w0BAQEFAASC\n  BKcwggSjAgEAAoIBAQC7\nend\n"


class Written(bytearray):
    def write(self, data: bytes) -> None:
        self.extend(data)


def masked(values: Iterable[str], *writes: bytes, encoding: str = "") -> bytes:
    written = Written()
    output = MaskedOutput(written, printed_forms(values), encoding)
    for data in writes:
        output.write(data)
    output.flush()
    return bytes(written)


def bytewise(data: bytes) -> list[bytes]:
    return [bytes([byte]) for byte in data]


PRINTED: dict[str, Callable[[str], str]] = {
    "plain": str,
    "url": lambda value: quote(value, ""),
    "path": quote,
    "form": quote_plus,
    "lower-case url": lambda _: "p%c3%a455%20w%2frd%27%22%5c%3c%26%3e%3f~%e5%af%86",
    "json": lambda value: json.dumps(value)[1:-1],
    "unicode json": lambda value: json.dumps(value, ensure_ascii=False)[1:-1],
    "json of go": lambda _: r"pä55 w/rd'\"\\\u003c\u0026\u003e?~密",
    "repr": lambda value: repr(value)[1:-1],
    "repr of bytes": lambda value: repr(value.encode())[2:-1],
    "html": html.escape,
    "shell": lambda value: shlex.quote(value)[1:-1],
    "base64": lambda value: base64.b64encode(value.encode()).decode(),
    "base64 of echo": lambda value: base64.b64encode(f"{value}\n".encode()).decode(),
}


@pytest.mark.parametrize("form", PRINTED)
def test_a_value_is_masked_however_it_is_escaped_and_split(form: str) -> None:
    line = f"[{PRINTED[form](VALUE)}]\n".encode()

    assert masked([VALUE], line) == masked([VALUE], *bytewise(line)) == b"[***]\n"


@pytest.mark.parametrize("encode", [base64.b64encode, base64.urlsafe_b64encode])
def test_base64_keeps_only_the_characters_that_have_bits_of_other_text(encode: Callable[[bytes], bytes]) -> None:
    for value in (VALUE, f"{VALUE}x", f"{VALUE}xy"):
        for before in (b"", b"a", b"ab", b"me:"):
            for after in (b"", b"\n", b"@host"):
                start, _, end = masked([value], encode(before + value.encode() + after)).partition(b"***")

                assert len(start) <= len(encode(before))
                assert len(end) <= (12 if after == b"@host" else 0)


def test_a_long_value_is_masked_in_the_lines_of_the_base64_command() -> None:
    assert masked([KEY], base64.encodebytes(KEY.encode())) == b"***\n"


def test_a_value_of_several_lines_is_masked_as_a_whole_and_by_its_long_lines() -> None:
    numbered = "".join(f"{number} {line}\r\n" for number, line in enumerate(KEY.splitlines()))

    assert masked([KEY], KEY.encode()) == b"***\n"
    assert masked([KEY], numbered.encode()) == b"0 ***\r\n1 ***\r\n2   ***\r\n3 end\r\n"


def test_values_that_overlap_leave_nothing_of_either() -> None:
    assert masked(["abcdefgh", "efghijkl", "bcdefg"], *bytewise(b"<abcdefghijkl>")) == b"<***>"


def test_very_short_values_are_not_masked() -> None:
    short, long = "x" * (SHORTEST_MASKED - 1), "y" * SHORTEST_MASKED

    assert (is_masked(f" {short}\n"), is_masked(long)) == (False, True)
    assert masked([short, long, ""], f"{short} {long}".encode()) == f"{short} ***".encode()


def test_only_what_could_begin_a_value_is_held_back() -> None:
    written = Written()
    output = MaskedOutput(written, printed_forms(["hunter22"]))

    output.write(b"50 % ")
    assert written == b"50 % "
    output.write(b"hunt")
    assert written == b"50 % "
    output.write(b"ing, hunter22")
    assert written == b"50 % hunting, ***"
    output.write(b" hun")
    output.flush()
    assert written == b"50 % hunting, *** hun"


@pytest.mark.parametrize(
    ("declared", "used", "mark"),
    [
        ("gbk", "gbk", ""),
        ("utf-8-sig", "utf-8", "\ufeff"),
        ("utf-16", "utf-16-le", "\ufeff"),
        ("utf-16", "utf-16-be", "\ufeff"),
        ("utf-16-be", "utf-16-be", ""),
        ("utf-32", "utf-32-be", "\ufeff"),
    ],
)
def test_output_in_another_encoding_is_masked_and_stays_readable(declared: str, used: str, mark: str) -> None:
    output = f"{mark}是 secret密码1 了".encode(used)

    assert masked(["secret密码1"], *bytewise(output), encoding=declared).decode(declared) == "是 *** 了"


def model(forms: set[str], text: str, *, ended: bool) -> str:
    """Return what may have been written after this text."""
    held = (at for at in range(len(text)) for form in forms if form.startswith(text[at:]) and form != text[at:])
    result, covered = "", 0
    for at in range(len(text) if ended else next(held, len(text))):
        longest = max((len(form) for form in forms if text.startswith(form, at)), default=0)
        if at >= covered:
            result += "***" if longest else text[at]
        covered = max(covered, at + longest)
    return result


@pytest.mark.parametrize("search", ["find", "automaton", "no library"])
def test_random_writes_give_what_a_naive_model_does(search: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(patterns, "HEAD", 4)
    if search != "find":
        monkeypatch.setattr(patterns, "_WORTH_AN_AUTOMATON", 0)
    if search == "no library":
        monkeypatch.setitem(sys.modules, "ahocorasick_rs", None)
    for seed in range(300):
        chance, written = random.Random(seed), Written()
        forms = {"".join(chance.choices("ab", k=chance.randint(2, 9))) for _ in range(chance.randint(1, 4))}
        text = "".join(chance.choices([*sorted(forms), "a", "b", "c"], k=12))
        output = MaskedOutput(written, forms)
        for start, end in pairwise([0, *sorted(chance.choices(range(len(text)), k=6)), len(text)]):
            output.write(text[start:end].encode())
            assert written.decode() == model(forms, text[:end], ended=False), seed
        output.flush()
        assert written.decode() == model(forms, text, ended=True), seed


def test_an_error_that_was_shortened_keeps_no_piece_of_a_value() -> None:
    value = "0123456789abcdefghijklmnopqrstuvwxyz"
    masker = ResultMasker(printed_forms([value]))

    assert masker.error(f"no {value[:5]} ... {value[-7:]} here") == "no *** ... *** here"
    assert masker.error(f"value['{value[:30]}]: wrong") == "value['***]: wrong"
    assert masker.error("waiting ... for 0123") == "waiting ... for 0123"


@pytest.mark.parametrize(
    ("returned", "expected"),
    [
        ({"a": [f"x{VALUE}y", 1.5, None]}, {"a": ["x***y", 1.5, None]}),
        (json.dumps({"password": VALUE}), '{"password": "***"}'),
        ([12345678, 9123456789, 1234], ["***", "***", 1234]),
        ({VALUE: 1, "12345678": 2, "***": 3}, {"****": 1, "*****": 2, "***": 3}),
        ({"config": {"k": "v"}}, {"config": "***"}),
    ],
)
def test_a_returned_value_is_masked_and_stays_json(returned: object, expected: object) -> None:
    masker = ResultMasker(printed_forms([VALUE, "12345678", '{"k":"v"}']))
    result = Result(Status.SUCCESS, returned_json=json.dumps(returned, separators=(",", ":")))

    assert masker.result(result).returned == expected
