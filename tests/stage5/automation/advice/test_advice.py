"""A user who copies the spelling from a message gets what was meant, and no further message."""

import ast
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from common.text.phrases import find_phrase
from tests.stage5.automation.advice.following import messages_for, read
from tests.stage5.automation.advice.messages import CASES, ELSEWHERE, Case

pytestmark = pytest.mark.long

ROOT = Path(__file__).parents[4]
CHANGE = re.compile("«(.*?)→(.*?)»", re.DOTALL)
ADVICE = re.compile(r"\b(?:write|add|use|set|like|give (?:it|th\w+ \w+)|end with) `(?!dts )", re.IGNORECASE)


@pytest.mark.parametrize("case", CASES, ids=lambda case: case.phrase_id)
def test_the_advised_spelling_does_what_was_meant(case: Case) -> None:
    messages = messages_for(CHANGE.sub(r"\1", case.yaml))
    advice = [found for message in messages if (found := find_phrase(message, case.phrase_id))]
    assert advice, messages
    spellings = re.findall("`(.+?)`", advice[0])

    changed = re.sub(r"§(\d)", lambda mark: spellings[int(mark[1]) - 1], CHANGE.sub(r"\2", case.yaml))

    assert messages_for(changed) == [], changed
    case.effect(read(changed))


def test_each_message_that_advises_a_spelling_has_a_case() -> None:
    sources = (*ROOT.glob("common/**/*.py"), *ROOT.glob("stage5_ops/automation/**/*.py"))
    advising = {name for source in sources for name, english in _phrases(source.read_text()) if ADVICE.search(english)}

    missing = advising - {case.phrase_id for case in CASES} - ELSEWHERE.keys()
    assert not missing, f"add cases to messages.py: {' '.join(sorted(missing))}"
    assert [file for file in ELSEWHERE.values() if not (ROOT / "tests" / file).is_file()] == []


def _phrases(source: str) -> Iterator[tuple[str, str]]:
    """Yield the id and the English text of each phrase. The text may be in a variable."""
    if "common.text.phrases" not in source:
        return
    variables = {}
    nodes = (node for node in ast.walk(ast.parse(source)) if isinstance(node, ast.Assign | ast.Call))
    for node in sorted(nodes, key=lambda node: node.lineno):
        match node:
            case ast.Assign([ast.Name(variable)], value):
                variables[variable] = value
            case ast.Call(ast.Name("phrase"), [ast.Constant(name), english, *_]) | ast.Call(
                ast.Name("Phrase"), [english, ast.Constant(name), *_]
            ):
                yield str(name), ast.unparse(variables.get(ast.unparse(english), english))
