"""Scripts run with the right interpreter, whatever their encoding."""

import sys
from pathlib import Path
from typing import Any

import pytest

from common.domain.result import Reason
from common.domain.status import Status
from tests.common.executors.conftest import Start, with_each_group_kind

TEST = '#!/bin/bash\n[[ "$1" == keep ]] && echo keeps || echo deletes\n'


@pytest.mark.parametrize(
    ("script", "spec", "printed"),
    [
        ('#!/bin/bash\n[ "$1" == "" ] && echo full || echo part', {}, "full\n"),
        (TEST, {"args": ["keep"]}, "keeps\n"),
        (TEST.replace("\n", "\r\n"), {"args": ["keep"]}, "keeps\n"),
        ("\ufeff" + TEST, {"args": ["keep"]}, "keeps\n"),
        ("\n  " + TEST, {"args": ["keep"]}, "keeps\n"),
        ("\u200b" + TEST, {"args": ["keep"]}, "keeps\n"),
        ("#! /bin/bash  -e \nfalse\necho never", {}, ""),
        ("#!/usr/bin/env -S perl -w\nprint qq(@ARGV\\n)", {"args": ["a b", "c"]}, "a b c\n"),
        ("#!/usr/bin/awk -f\nBEGIN { print 6 * 7 }", {}, "42\n"),
        ("#!/bin/sh\r\nmkdir -p reports\r\nls -A\r\n", {}, "reports\n"),
        ("mkdir -p reports\r\nls -A\r\n", {}, "reports\n"),
        ("mkdir -p reports; ls -A\r", {}, "reports\n"),
        ("mkdir -p reports\rls -A", {}, "reports\n"),
        ("\ufeffset -e\nfalse\necho never", {}, ""),
        ("printf 'GET /\r\n\r\n' | tr '\r' R", {}, "GET /R\nR\n"),
        ("echo one\nprintf 'a\r\n' | tr '\r' R", {}, "one\naR\n"),
        ("# " + 200_000 * "x" + "\necho done", {}, "done\n"),
        (900_000 * " " + "echo done", {}, "done\n"),
        ('#!/bin/sh\nbasename "$0"; tail -n 1 "$0"\n# data', {"name": "back up.sh"}, "back up.sh\n# data"),
        ('echo\nbasename "$0"', {"name": "../x"}, "\nscript\n"),
        ('echo\nbasename "$0"', {"name": "Report.java"}, "\nReport\n"),
        ("#!/bin/sh\nls -A; cd /; test -e $0 && echo there", {}, "there\n"),
        ("#!\necho no interpreter", {}, "no interpreter\n"),
        ('[ -n "$LOCKED" ] || LOCKED=1 exec flock -n "$0" "$0" "$@"\necho locked $1', {"args": ["a"]}, "locked a\n"),
        ('#!/bin/bash\n[[ $1 ]] || exec "$0" again\necho $1', {}, "again\n"),
    ],
    ids=lambda value: repr(value)[:40],
)
def test_a_script_is_run_by_the_interpreter_in_its_first_line(
    start: Start, script: str, spec: dict[str, Any], printed: str
) -> None:
    attempt = start(script, **spec)
    attempt.result()
    assert attempt.log == printed


def test_a_script_in_another_encoding_is_run_unchanged(start: Start) -> None:
    attempt = start("printf é | od -An -tx1", script_encoding="latin-1")
    assert attempt.result().status is Status.SUCCESS
    assert attempt.log.split() == ["e9"]


@with_each_group_kind
@pytest.mark.parametrize("python", [False, True])
def test_a_missing_interpreter_is_named(start: Start, python: bool) -> None:
    result = start("#!/opt/none/bin/python\nprint(1)", python=python).result()
    assert result.reason is Reason.SPAWN_ERROR
    assert result.error == (
        "the first line of the script names '/opt/none/bin/python', which does not exist on this agent"
    )


def test_a_python_script_is_run_by_the_python_in_its_first_line(start: Start, tmp_path: Path) -> None:
    (tmp_path / "python").symlink_to(sys.executable)
    attempt = start(f"#!{tmp_path}/python -B\r\nimport sys\r\nprint(sys.executable, 'é')\r\n", python=True)
    assert attempt.result().status is Status.SUCCESS
    assert attempt.log == f"{tmp_path}/python é\n"


@pytest.mark.parametrize(
    "line", ["#!/usr/bin/env python3", "#!/usr/bin/env python", "#!python", "#! py -3", r"#!C:\Python311\python.exe"]
)
def test_a_first_line_with_any_python_selects_that_of_the_agent(start: Start, line: str) -> None:
    attempt = start(f"{line}\nimport sys\nprint(sys.executable)", python=True)
    attempt.result()
    assert attempt.log == f"{sys.executable}\n"


@pytest.mark.parametrize("coding", ["latin-1", "gbk", "utf-8"])
def test_a_python_script_is_written_in_its_declared_encoding(start: Start, coding: str) -> None:
    letter = "中" if coding == "gbk" else "é"
    attempt = start(f"# coding: {coding}\nprint('{letter}', len('{letter}'))", python=True)
    attempt.result()
    assert attempt.log == f"{letter} 1\n"


@pytest.mark.parametrize(
    ("command", "hint"),
    [
        ("./clean.sh --all", "send it with `dts submit --file ./clean.sh`"),
        ("clean.sh", "--file clean.sh`"),
        ("python3 clean.py", "--file clean.py`"),
        ("bash tools/clean.sh", "--file tools/clean.sh`"),
        ("no-such-command", "the output names it"),
        ("ls\xa0/", "the script has no-break spaces"),
    ],
)
def test_a_path_on_the_submitters_machine_causes_a_hint(start: Start, command: str, hint: str) -> None:
    result = start(command).result()
    assert result.reason is Reason.EXIT_CODE
    assert result.error.endswith(hint) or hint in result.error
