"""How an exception of a function is summed up in the task's error."""

from dts_client.outcomes import brief


def test_a_long_message_keeps_its_type_and_its_end_around_a_mark() -> None:
    text = brief(ValueError("x" * 1000 + "end"))
    assert text.startswith("ValueError: x")
    assert "x ... x" in text
    assert text.endswith("xend")
