"""The table of allowed status changes."""

from common.domain.result import CHARGED, HANDED_BACK, Reason, Result, failure, success
from common.domain.status import FINAL, TRANSITIONS, Answer, Status, Verb, is_legal_transition


def test_every_verb_has_its_changes() -> None:
    assert set(TRANSITIONS) == set(Verb)


def test_only_submit_creates_tasks() -> None:
    assert [verb for verb in Verb if any(is_legal_transition(verb, None, after) for after in Status)] == [Verb.SUBMIT]
    assert [after for after in Status if is_legal_transition(Verb.SUBMIT, None, after)] == [Status.PENDING]
    assert not any(is_legal_transition(Verb.SUBMIT, before, after) for before in Status for after in Status)


def test_only_a_manual_retry_changes_a_final_status() -> None:
    ways = [
        (verb, before)
        for verb in Verb
        for before in FINAL
        if any(is_legal_transition(verb, before, to) for to in Status)
    ]
    assert sorted(ways) == [(Verb.RETRY, Status.CANCELLED), (Verb.RETRY, Status.FAILED), (Verb.RETRY, Status.SUCCESS)]
    assert {status for status in Status if status.final} == FINAL


def test_a_task_runs_only_after_it_was_assigned() -> None:
    ways = [(verb, before) for verb in Verb for before in Status if is_legal_transition(verb, before, Status.RUNNING)]
    assert sorted(ways) == [(Verb.START, Status.DISPATCHED), (Verb.START, Status.SCHEDULED)]
    assert [before for before in Status if is_legal_transition(Verb.ASSIGN, before, Status.SCHEDULED)] == [
        Status.PENDING
    ]


def test_every_status_can_be_reached_and_every_live_one_left() -> None:
    reached = {after for move in TRANSITIONS.values() for after in move.after}
    left = {before for move in TRANSITIONS.values() for before in move.before}
    assert reached == set(Status)
    assert left >= set(Status) - FINAL


def test_only_ok_and_same_mean_done() -> None:
    assert {answer for answer in Answer if answer.done} == {Answer.OK, Answer.SAME}


def test_each_reason_uses_up_a_retry_or_hands_back_or_is_final() -> None:
    assert not CHARGED & HANDED_BACK
    ends = {Reason.UNKNOWN_TYPE, Reason.UNREADABLE, Reason.CANCELLED, Reason.AGENT_LOST, Reason.EXPIRED, Reason.SKIPPED}
    assert set(Reason) == CHARGED | HANDED_BACK | ends


def test_a_result_says_which_budget_it_uses() -> None:
    assert failure(Reason.TIMEOUT, "10 s are over") == Result(Status.FAILED, Reason.TIMEOUT, None, "10 s are over")
    assert failure(Reason.EXIT_CODE, "exit code 1", exit_code=1).charged
    assert failure(Reason.AGENT_STOPPED, "stopped").handed_back
    assert (success().charged, success().handed_back, success().exit_code) == (False, False, 0)
