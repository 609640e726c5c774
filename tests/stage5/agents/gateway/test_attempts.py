"""A joined agent starts, writes and reports its own attempts, and no others."""

import json
from base64 import b64encode
from dataclasses import replace
from typing import Any

import pytest

from common.domain.attempt import Attempt, FinishedAttempt, LogChunk
from common.domain.output import TaskOutput
from common.domain.result import Reason, failure
from common.domain.status import Status
from stage5_ops.base.agent_api.conversion import end_to_wire, gap_filler, task_from_wire
from stage5_ops.base.agent_api.errors import Refused
from stage5_ops.base.agent_api.protocol import MAX_BODY
from tests.stage5.agents.gateway.rig import INFO, Rig


def test_a_grant_has_the_task_but_not_who_is_notified(rig: Rig) -> None:
    agent, hook = rig.agent("db1"), "https://hooks.example/s3cret"
    attempt = agent.assigned("a", env={"A": "1"}, args=["x"], cwd="/srv", timeout=5, notify={"url": hook})
    first, again = (agent.ask("start", attempts=[attempt])["grants"][0] for _ in range(2))
    assert (first["answer"], again["answer"], first["task"]) == ("OK", "SAME", again["task"])
    assert "s3cret" not in json.dumps(first)
    stored, read = rig.task("a"), task_from_wire(first["task"], "db1", agent.boot)
    assert read == replace(stored, spec=stored.spec.model_copy(update={"notify": None}), updated_at="")


def test_an_agent_can_do_nothing_with_the_attempts_of_another_even_with_its_boot_id(rig: Rig) -> None:
    owner, thief = rig.agent("db1"), rig.agent("web1")
    owner.end(owner.running("done"), log="secret")
    retried = owner.running("retried", retries=1, retry_delay=0)
    owner.end(retried, status="FAILED", reason="EXIT_CODE")
    owner.running("retried", retries=1, retry_delay=0)
    owner.running("running", needs=[])
    owner.assigned("waiting")
    ids = ["done", "retried", "running", "waiting", "missing"]
    before = [(rig.store.get(one), rig.store.history(one), rig.log(one)) for one in ids]
    for boot in (owner.boot, thief.boot):
        for task_id in ids:
            attempt = {"taskId": task_id, "attempt": 1, "boot": boot, "agent": "db1"}
            (grant,) = thief.ask("start", boot=boot, attempts=[attempt])["grants"]
            assert {name: value for name, value in grant.items() if value} == {"answer": "FENCED"}
            assert thief.write(attempt, 0, "forged output") == ("FENCED", 0)
            assert thief.end(attempt, offset=1, log="forged") == "FENCED"
            assert thief.ask("report", boot=boot, returned=[attempt])["returned"] == ["FENCED"]
            assert thief.refused("needs", **attempt).startswith("NOT_YOURS")
    assert [(rig.store.get(one), rig.store.history(one), rig.log(one)) for one in ids] == before


def test_a_replayed_report_changes_nothing(rig: Rig) -> None:
    agent = rig.agent("db1")
    attempt = agent.running("a")
    assert (agent.end(attempt, log="hi"), agent.end(attempt, status="FAILED", log="other text")) == ("OK", "SAME")
    assert agent.ask("start", attempts=[attempt])["grants"][0]["answer"] == "FENCED"
    assert (rig.task("a").status, rig.log("a")) == (Status.SUCCESS, b"hi")


def test_an_attempt_that_was_not_started_can_be_returned_but_not_finished(rig: Rig) -> None:
    agent = rig.agent("db1")
    waiting, running = agent.assigned("waiting") | {"boot": agent.boot}, agent.running("running")
    assert (agent.end(waiting), agent.write(waiting, 0, "early")) == ("FENCED", ("FENCED", 0))
    assert agent.ask("report", returned=[waiting, running])["returned"] == ["OK", "FENCED"]
    assert (rig.task("waiting").status, rig.task("running").status) == (Status.PENDING, Status.RUNNING)


def test_a_later_boot_delivers_output_and_result_of_an_earlier_one(rig: Rig) -> None:
    agent = rig.agent("db1")
    attempt, agent.boot = agent.running("a"), "second-boot"
    agent.ask("lease", info=INFO, ended=[{"boot": attempt["boot"]}])
    assert (agent.write(attempt, 0, "one "), agent.end(attempt, offset=4, log="two")) == (("OK", 4), "OK")
    assert rig.log("a") == b"one two"


def test_output_is_stored_once_and_without_gaps(rig: Rig) -> None:
    agent = rig.agent("db1")
    attempt = agent.running("a")
    answers = [agent.write(attempt, *chunk) for chunk in ((0, "abc"), (0, "XY"), (2, "Zde"), (6, "late"), (0, ""))]
    assert answers == [("OK", 3), ("OK", 3), ("OK", 5), ("GAP", 5), ("OK", 5)]
    agent.ask("output", chunks=[attempt | {"offset": 5, "logBase64": b64encode(b"\xff\0").decode()}])
    assert rig.log("a") == b"abcde\xff\0"
    assert [len(gap_filler(size)) for size in (0, 1, 10, 1000)] == [0, 1, 10, 1000]


def test_endless_output_stops_at_the_limit_also_with_and_after_the_end(rig: Rig) -> None:
    agent = rig.agent("db1")
    attempt = agent.running("a", output_limit=1024)
    answers = [agent.write(attempt, offset, "x" * 1000) for offset in (0, 1000, 2000, 1104)]
    assert answers == [("OK", 1000), *[("FULL", 1104)] * 3]
    assert agent.end(attempt, offset=1104, log="x" * 100_000) == "OK"
    assert agent.write(attempt, 1104, "more") == ("FENCED", 0)
    assert agent.end(agent.running("b", output_limit=1024), log="x" * 100_000) == "OK"
    assert (len(rig.log("a")), len(rig.log("b"))) == (1104, 1104)


def test_the_cut_log_of_a_real_agent_fits(rig: Rig) -> None:
    agent, output = rig.agent("db1"), TaskOutput(1024)
    output.write(b"x" * 5_000_000 + b"the end")
    offset, log = output.finish()
    agent.end(agent.running("a", output_limit=1024), offset=offset, log=log)
    page = rig.store.read_log("a", 1, 0, 10_000)
    assert (page.text, page.complete, page.lost) == (log, True, 5_000_007 - 1024)


def test_a_result_after_a_gap_is_stored_and_readers_do_not_wait_for_the_missing_part(rig: Rig) -> None:
    agent = rig.agent("db1")
    attempt = agent.running("a")
    agent.write(attempt, 0, "first")
    assert agent.end(attempt, offset=50_000_005, log="last") == "OK"
    page = rig.store.read_log("a", 1, 0, 1000)
    assert (page.text, page.complete) == ("first\n... 50,000,000 bytes did not reach dts ...\nlast", True)


def test_an_error_cannot_control_a_terminal_or_forge_the_history(rig: Rig) -> None:
    agent, forged = rig.agent("db1"), '"},{"verb":"forged'
    result = {"status": "FAILED", "reason": "EXIT_CODE", "error": f"\x1b[2J\r{forged}\nline", "proof": {"by": forged}}
    agent.end(agent.running("a"), **result)
    last = rig.store.history("a")[-1]
    assert (last["verb"], last["proof"]) == ("report", {"by": forged})
    assert last["error"] == f"\ufffd[2J\ufffd{forged}\nline"


@pytest.mark.parametrize(
    "result",
    [
        {"status": "RUNNING"},
        {"reason": "AGENT_STOPPED"},
        {"status": "FAILED", "reason": "SKIPPED"},
        {"status": "FAILED", "reason": "\x1b[2J"},
        {"taskId": "a:history"},
        {"attempt": 10**30},
        {"exitCode": 10**30},
        {"offset": -1},
        {"offset": 10**15},
        {"seconds": float("nan")},
        {"result": "x" * 10_000},
        {"logBase64": "not base64!"},
        {"logBase64": "é"},
        *({"returnedJson": text} for text in ("{", "NaN", "1e999", '"\\ud800"', "[" * 101 + "]" * 101)),
        {"returnedJson": f'"{"é" * 40_000}"'},
    ],
    ids=lambda result: ascii(result)[:45],
)
def test_an_impossible_result_is_refused_and_nothing_of_its_request_is_stored(rig: Rig, result: dict[str, Any]) -> None:
    agent = rig.agent("db1")
    good, bad = (agent.running(task_id) | {"status": "SUCCESS"} for task_id in ("good", "a"))
    refusal = agent.refused("report", ends=[good, bad | result])
    assert refusal.startswith("INVALID_BODY: ends.1")
    assert refusal.isprintable()
    assert rig.task("good").status == rig.task("a").status == Status.RUNNING


def test_whatever_an_executor_returns_is_converted_to_an_end_that_is_accepted(rig: Rig) -> None:
    agent = rig.agent("db1")
    agent.running("a")
    attempt, odd = Attempt("a", 1, "db1", agent.boot), "\udcff" + "x" * 100_000
    result = replace(failure(Reason.SKIPPED, odd, exit_code=10**20), output=odd)
    end = end_to_wire(FinishedAttempt(attempt, result, LogChunk(attempt, 0, odd), -1.0))
    assert agent.ask("report", ends=[json.loads(end.encode())])["ends"] == ["OK"]
    assert rig.log("a")[:2] == b"\xffx"


@pytest.mark.parametrize(
    ("body", "code"),
    [
        (b"", "NOT_JSON"),
        (b"\xff{}", "NOT_JSON"),
        (b'{"boot": "\\ud800"}', "NOT_JSON"),
        (b'{"more": ' + b"[" * 500_000, "NOT_JSON"),
        (b"[]", "INVALID_BODY"),
        (b'{"boot": "some-boot", "ends": [' + b"1," * 500_000 + b"1]}", "INVALID_BODY"),
        (b" " * (MAX_BODY + 1), "TOO_LARGE"),
    ],
    ids=["empty", "not UTF-8", "half a character", "deep", "a list", "very many", "huge"],
)
def test_a_body_that_makes_no_sense_gets_a_short_refusal(rig: Rig, body: bytes, code: str) -> None:
    with pytest.raises(Refused) as refusal:
        rig.agent("db1").send("report", body)
    assert (refusal.value.code, len(str(refusal.value)) < 500) == (code, True)


def test_one_request_cannot_ask_for_many_copies_of_a_task(rig: Rig) -> None:
    agent = rig.agent("db1")
    assert "names an attempt twice" in agent.refused("start", attempts=[agent.assigned("a")] * 2)


def test_a_running_attempt_reads_what_it_needs_and_nothing_else(rig: Rig) -> None:
    agent, other = rig.agent("db1"), rig.agent("web1")
    needs = [f"need-{number}" for number in range(51)]
    for task_id in [*needs, "private"]:
        other.end(other.running(task_id), exitCode=0, returnedJson='{"a": 1}', logBase64=b64encode(b"\xff!").decode())
    attempt = agent.running("a")
    rig.redis.hset("task:a", "needs", json.dumps(needs))
    rig.redis.delete("task:need-50")

    first = agent.ask("needs", **attempt)
    last = agent.ask("needs", **attempt, first=first["next"])
    assert [one["taskId"] for one in first["needs"] + last["needs"]] == needs
    assert (first["needs"][0]["returnedJson"], last["needs"][0]["status"], last["next"]) == ('{"a":1}', None, None)
    output = agent.ask("needs/output", **attempt, need="need-0")
    assert output == {"log": "", "logBase64": "/yE=", "complete": True, "lost": 0}
    assert agent.ask("needs/output", **attempt, need="need-0", offset=1)["log"] == "!"

    assert agent.refused("needs/output", **attempt, need="private").startswith("NOT_YOURS")
    agent.end(attempt)
    assert agent.refused("needs/output", **attempt, need="need-0").startswith("NOT_YOURS")


def test_results_that_come_with_a_start_are_checked_like_a_report(rig: Rig) -> None:
    agent, other = rig.agent("db1"), rig.agent("db2")
    own, foreign = (attempt | {"status": "SUCCESS"} for attempt in (agent.running("a"), other.running("b")))
    attempts = [agent.assigned("c"), other.assigned("d")]
    assert "ends.0.returnedJson" in agent.refused("start", attempts=attempts, ends=[own | {"returnedJson": "{"}])
    assert "must be empty with confirm" in agent.refused("start", attempts=attempts, ends=[own], confirm=True)
    for expected in (["OK", "FENCED"], ["SAME", "FENCED"]):
        answer = agent.ask("start", attempts=attempts, ends=[own, foreign])
        assert answer["ends"] == [grant["answer"] for grant in answer["grants"]] == expected
    assert [rig.task(name).status for name in "abcd"] == ["SUCCESS", "RUNNING", "RUNNING", "SCHEDULED"]


@pytest.mark.parametrize("count", [0, 1, 3, 4, 200])
def test_any_number_of_attempts_can_start_together_with_results(rig: Rig, count: int) -> None:
    agent = rig.agent("db1")
    end, attempts = agent.running("a") | {"status": "SUCCESS"}, [agent.assigned(f"t{n}") for n in range(count)]
    grants = agent.ask("start", attempts=attempts, ends=[end])["grants"]
    assert [grant["task"]["taskId"] for grant in grants] == [attempt["taskId"] for attempt in attempts]


@pytest.mark.parametrize(("wanted", "log"), [("", "text"), ("trusted", ""), ("none", "")])
def test_an_attempt_cannot_read_output_that_is_withheld_from_it(rig: Rig, wanted: str, log: str) -> None:
    agent = rig.agent("db1")
    agent.end(agent.running("untrusted"), exitCode=0, log="text")
    rig.redis.hdel("task:untrusted", "trusted")
    attempt = agent.running("a")
    rig.redis.hset("task:a", mapping={"needs": '["untrusted"]', "input": wanted})
    assert agent.ask("needs/output", **attempt, need="untrusted")["log"] == log
