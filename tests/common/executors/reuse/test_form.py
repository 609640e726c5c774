"""`reuse` in the console's form."""

from stage5_ops.system.pages.fields import form_values, submission_of

FORM = {"type": "CALL", "content": "shop:charge", "reuse": "worker"}


def test_the_form_takes_the_field_and_fills_it_in_again() -> None:
    task, _ = submission_of(FORM, "")
    assert task
    assert task.reuse is True
    assert form_values(task.model_dump(by_alias=True)) == FORM


def test_errors_are_shown_beside_the_field() -> None:
    _, errors = submission_of({**FORM, "type": "SHELL"}, "")
    assert errors == {"reuse": "only CALL tasks take it, and this task's type is SHELL"}
    assert list(submission_of({**FORM, "reuse": "perhaps"}, "")[1]) == ["reuse"]
    assert list(submission_of({**FORM, "retries": "-1"}, "")[1]) == ["retries"]
