"""Values stay masked when programs quote, wrap, shorten or parse them. Ordinary logs stay as they are."""

import base64
import json
import os
import random
import re
import shlex
import string
import subprocess
import sys
import textwrap
from itertools import pairwise
from pathlib import Path
from urllib.parse import quote, quote_plus
from xml.sax.saxutils import escape, quoteattr

import pytest
import yaml

from stage5_ops.access.secrets.forms import printed_forms
from stage5_ops.access.secrets.parts import LONG
from stage5_ops.agents.secrets.output import MaskedOutput
from stage5_ops.agents.secrets.results import ResultMasker
from tests.stage5.access.secrets.test_masking import Written, bytewise, masked

SEEDS = range(int(os.environ.get("MASKING_SEEDS", "15")))
TRACERS = "GHJKLMNPQRSTVWYZhijkvwyz"
"""No escape has one of these letters, so each one in the output comes from the value."""
PASSWORD = "Blue$ky!27@home"
TOKEN = "".join(random.Random(1).choices(string.ascii_letters + string.digits, k=90))
ACCOUNT = {
    "type": "service_account",
    "project_id": "reports-production",
    "private_key": f"-----BEGIN PRIVATE KEY-----\n{TOKEN[:64]}\n{TOKEN[64:]}\n-----END PRIVATE KEY-----\n",
    "token_uri": "https://oauth2.example.com/token",
    "db": [{"password": PASSWORD}],
}


def random_value(chance: random.Random, length: int) -> str:
    return "".join(chance.choices(TRACERS * 3 + string.punctuation + " ä密😀", k=length - 1)).strip() + "Z"


def quoted(value: str) -> list[str]:
    script = r'printf "%q\n" "$_0"; declare -p _0; echo "${_0@Q}"'
    in_bash = subprocess.check_output(["/bin/bash", "-c", script], env={"_0": value, "LC_ALL": "C.UTF-8"}).decode()
    in_yaml = yaml.safe_dump(value, default_style="'", allow_unicode=True, width=999)
    writers = (str, shlex.quote, quote, quote_plus, json.dumps, escape)
    return [*in_bash.splitlines(), in_yaml, *(write(value) for write in writers)]


def readable(value: str, text: str, chance: random.Random) -> str:
    """Return the value's letters that reach the log if the text comes in three writes."""
    data = f"> {text}\n".encode()
    cuts = [0, *sorted(chance.choices(range(len(data)), k=2)), len(data)]
    log = masked([value], *(data[start:end] for start, end in pairwise(cuts))).decode(errors="replace")
    return re.sub(f"[^{TRACERS}]", "", log)


@pytest.mark.long
def test_no_quoting_leaves_a_letter_of_a_random_value() -> None:
    for seed in SEEDS:
        chance = random.Random(seed)
        value = random_value(chance, chance.randint(8, 60))
        some = "".join(chance.sample(string.punctuation, 16))
        for text in (
            *quoted(value),
            quote(value, some),
            quote(quote(value, some)),
            re.sub(f"[{re.escape(some)}]", r"\\\g<0>", value),
            json.dumps(json.dumps(value)),
            quoteattr(value).encode("ascii", "xmlcharrefreplace").decode(),
            yaml.safe_dump({"a": value}, default_style='"', width=40),
        ):
            assert not readable(value, text, chance), (seed, text)


@pytest.mark.long
def test_a_random_value_is_masked_when_it_is_quoted_and_then_wrapped_or_shortened() -> None:
    for seed in SEEDS:
        chance = random.Random(seed)
        value = random_value(chance, chance.randint(70, 120))
        for text in chance.sample(quoted(value), 4):
            width = chance.randint(34, 60)
            wrapped = textwrap.fill(text, width, subsequent_indent="  ")
            for changed in (wrapped, f"{text[:width]}...{text[-width:]}", text[20 : 20 + width]):
                assert len(readable(value, changed, chance)) < LONG // 2, (seed, changed)


def test_every_long_piece_of_a_token_is_masked_in_output_and_errors() -> None:
    masker = ResultMasker(printed_forms([TOKEN]))
    for at in range(len(TOKEN) - LONG + 1):
        line = f"[{TOKEN[at : at + LONG]}]"
        assert masked([TOKEN], line.encode()).decode() == masker.error(line) == "[***]"
        assert re.fullmatch(rb"\[\w{0,3}\*\*\*]", masked([TOKEN], *bytewise(line.encode())))


@pytest.mark.parametrize("value", [PASSWORD, TOKEN], ids=["password", "token"])
def test_a_line_break_anywhere_in_a_value_leaves_nothing_of_it(value: str) -> None:
    for at in range(1, len(value)):
        assert masked([value], f"[{value[:at]}\r\n    {value[at:]}]".encode()) == b"[***]"


def test_the_ends_of_a_shortened_token_are_masked() -> None:
    assert masked([TOKEN], f"{TOKEN[:12]}...{TOKEN[-13:]}".encode()) == b"***...***"


@pytest.mark.long
def test_a_value_is_still_found_after_the_log_had_its_first_words_many_times() -> None:
    value, log = f"reports-production/{PASSWORD}", [b"at reports-production\n" * 600] * 6
    last = f"{quote(value, '!$')} {value[9:25]}\n".encode()
    assert masked([value], *log, last) == b"".join(log) + b"*** ***\n"


def test_wrapped_base64_of_a_login_keeps_only_the_user() -> None:
    for length in range(50, 75):
        assert masked([TOKEN[:length]], base64.encodebytes(f"user:{TOKEN[:length]}".encode())) == b"dXNlcjp***\n"


def test_json_that_is_printed_in_another_layout_keeps_only_its_public_fields() -> None:
    log = masked([json.dumps(ACCOUNT, indent=2)], json.dumps(ACCOUNT, separators=(",", ":")).encode())
    assert json.loads(log) == ACCOUNT | {"private_key": "***\n", "db": [{"password": "***"}]}


@pytest.mark.parametrize(
    ("value", "part"),
    [
        (f"postgres://reports:{quote(PASSWORD)}@db.example.com/sales", PASSWORD),
        (json.dumps({"url": f"redis://:{PASSWORD}@db.example.com"}), PASSWORD),
        (f"https://db.example.com/hooks/{TOKEN[:24]}", TOKEN[:24]),
        (f"https://db.example.com/?sig={quote(PASSWORD)}&user=reports", PASSWORD),
        (f"Server=db.example.com;Password={PASSWORD};User Id=reports", PASSWORD),
        (f"HOST=db.example.com\nDB_PASSWORD='{PASSWORD}'\n", PASSWORD),
        (f"reports:{PASSWORD}", PASSWORD),
        (f"machine db.example.com login reports password {PASSWORD}", PASSWORD),
    ],
)
def test_the_password_inside_a_value_is_masked_but_not_the_host(value: str, part: str) -> None:
    assert masked([value], f"reports at db.example.com: {part}".encode()) == b"reports at db.example.com: ***"


@pytest.mark.parametrize("library", [True, False])
def test_ordinary_logs_stay_as_they_are_and_are_not_held_back(library: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    if not library:
        monkeypatch.setitem(sys.modules, "ahocorasick_rs", None)
    values = [random_value(random.Random(seed), 8 + seed) for seed in range(10)]
    values += [json.dumps(ACCOUNT, indent=2), f"reports-production-{TOKEN[:20]}", f"x{'0' * 30}y"]
    values += ["postgres://postgres:postgres@warehouse.example.com/sales"]
    log = b"".join(page.read_bytes() for page in sorted(Path(json.__file__).parent.glob("*.py"))) * 2
    log += f"postgres service_account of reports-production at {ACCOUNT['token_uri']} {'0' * 40}\n".encode()
    log += b"-----BEGIN PUBLIC KEY-----\nwarehouse.example.com/sales\n"
    written = Written()
    MaskedOutput(written, printed_forms(values)).write(TOKEN[30:50].encode() + b" " + log)
    assert written == b"*** " + log
