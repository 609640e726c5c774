"""Text is wrapped by the rules of its language."""

from rich.cells import cell_len

from dts_tools.demo.engine.texts import load
from dts_tools.demo.terminal.wrapping import paragraphs
from dts_tools.lab.stages import stage
from dts_tools.output.values import aligned, format_value


def test_words_are_not_split_and_lines_fit() -> None:
    assert paragraphs("one two three four", 9) == ["one two", "three", "four"]


def test_line_ends_in_the_source_are_ignored_and_blank_lines_separate_paragraphs() -> None:
    assert paragraphs("one\ntwo\n\nthree", 80) == ["one two", "three"]


def test_chinese_breaks_between_characters_and_joins_without_a_space() -> None:
    assert paragraphs("任务就是\n一段文字", 80) == ["任务就是一段文字"]
    assert paragraphs("任务就是一段文字", 8) == ["任务就是", "一段文字"]


def test_punctuation_is_not_separated_from_its_word() -> None:
    assert paragraphs("任务就是。文字", 8) == ["任务就", "是。文字"]
    assert paragraphs("任务就（是）", 8) == ["任务就", "（是）"]


def test_a_latin_word_within_chinese_is_not_split() -> None:
    assert paragraphs("推进 Redis 的列表", 10) == ["推进 Redis", "的列表"]


def test_no_word_of_a_lesson_is_lost() -> None:
    scenario = stage("1").scenario
    assert scenario
    for language in ("en", "zh-CN"):
        for text in dict(load(scenario().texts, language).items()).values():
            lines = paragraphs(text, 40)
            assert "".join("".join(lines).split()) == "".join(text.split())
            assert all(cell_len(line) <= 42 for line in lines)


def test_values_are_formatted_as_one_escaped_line() -> None:
    assert format_value({"status": "FAILED", "result": "a\x1b[2Jb\n"}) == r"status=FAILED  result='a\x1b[2Jb\n'"
    assert format_value(["PENDING", "RUNNING"]) == "PENDING → RUNNING"
    assert format_value([{"lease": False}, {"status": "RUNNING"}]) == "lease=no; status=RUNNING"
    assert format_value([]) == "–"
    assert format_value(True) == "yes"
    assert format_value({"alive": False}, load("dts_tools.demo.terminal.phrases", "zh-CN")) == "alive=否"
    assert len(format_value("x" * 10_000)) < 500


def test_labels_have_the_same_width() -> None:
    assert aligned("expected", "got") == ["expected", "got     "]
    assert aligned("应当", "got") == ["应当", "got "]
