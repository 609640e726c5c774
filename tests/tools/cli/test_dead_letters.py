"""`dts dlq`: invalid messages."""

import json

import pytest

from dts_tools.output.exit_codes import ExitCode
from tests.tools.cli.conftest import Dts

pytestmark = pytest.mark.parametrize("dts", ["store"], indirect=True)


def add_dead_letter(dts: Dts, *letters: str) -> None:
    keys = dts.place.store.keys
    dts.place.redis.lpush(keys.dead_letters(keys.tasks_queue), *letters)


def letter(reason: str, body: str) -> str:
    return json.dumps({"reason": reason, "at": "2026-11-07T10:00:00.000Z", "id": "m1", "body": body})


def test_dead_letters_are_listed_newest_first_with_their_reasons(dts: Dts) -> None:
    add_dead_letter(dts, letter("not JSON", "{"), letter("no content", '{"name":"\x1b[2J"}'))
    assert dts("dlq", "list").stdout.splitlines() == [
        '1\t2026-11-07T10:00:00.000Z\tqueue:tasks\tno content\t{"name":"\\x1b[2J"}',
        "2\t2026-11-07T10:00:00.000Z\tqueue:tasks\tnot JSON\t{",
    ]
    printed = json.loads(dts("dlq", "list", "--json", "--limit", "1").stdout)
    assert [one["reason"] for one in printed["deadLetters"]] == ["no content"]


def test_one_letter_is_shown_in_full(dts: Dts) -> None:
    add_dead_letter(dts, letter("not JSON", "{"))
    assert "body\t{\n" in dts("dlq", "show", "1").stdout
    assert json.loads(dts("dlq", "show", "1", "--json").stdout)["body"] == "{"
    assert dts("dlq", "show", "2").exit_code == ExitCode.NOT_FOUND
    assert dts("dlq", "show", "0").exit_code == ExitCode.USAGE


def test_letters_written_by_other_programs_are_shown(dts: Dts) -> None:
    add_dead_letter(dts, "not json", "[1]")
    assert [line.split("\t")[4] for line in dts("dlq", "list").stdout.splitlines()] == ["[1]", "not json"]


def test_an_empty_list_is_no_error(dts: Dts) -> None:
    assert (dts("dlq", "list").exit_code, dts("dlq", "list").stdout) == (ExitCode.OK, "")


def test_a_letter_is_sent_again_to_its_queue(dts: Dts) -> None:
    keys = dts.place.store.keys
    add_dead_letter(dts, letter("not JSON", "{"), letter("no content", "[]"))
    dts.place.redis.lpush(keys.dead_letters(keys.status_queue), letter("schema is 9", '{"schema":9}'))
    printed = json.loads(dts("dlq", "list", "--json").stdout)["deadLetters"]
    of_status = 1 + [one["queue"] for one in printed].index(keys.status_queue)
    assert dts("dlq", "replay", str(of_status)).exit_code == ExitCode.OK
    assert dts.place.redis.lrange(keys.status_queue, 0, -1) == ['{"schema":9}']
    assert len(json.loads(dts("dlq", "list", "--json").stdout)["deadLetters"]) == 2
    assert dts("dlq", "replay", "--all").exit_code == ExitCode.OK
    assert sorted(dts.place.redis.lrange(keys.tasks_queue, 0, -1)) == ["[]", "{"]
    assert dts("dlq", "list").stdout == ""


def test_dropping_a_letter_keeps_the_others(dts: Dts) -> None:
    add_dead_letter(dts, letter("not JSON", "{"), letter("no content", "[]"))
    assert dts("dlq", "drop", "1").exit_code == ExitCode.OK
    assert [line.split("\t")[4] for line in dts("dlq", "list").stdout.splitlines()] == ["{"]
    assert dts("dlq", "drop", "2").exit_code == ExitCode.NOT_FOUND
    assert dts("dlq", "drop").exit_code == ExitCode.USAGE
    assert dts("dlq", "drop", "--all", "1").exit_code == ExitCode.USAGE
    assert dts("dlq", "drop", "--all").exit_code == ExitCode.OK
    assert dts("dlq", "list").stdout == ""
