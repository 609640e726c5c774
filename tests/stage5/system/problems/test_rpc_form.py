"""Task-managers and task-apis of different versions exchange problems."""

import json

import pytest

from stage5_ops.base.problems import Problem, ProblemKind, ProblemList
from stage5_ops.system.problems.rpc_form import KINDS_OF_0_8, PROBLEM_LIST

pytestmark = pytest.mark.long


def test_an_old_api_gets_only_kinds_that_it_knows_and_a_new_one_gets_all() -> None:
    kinds = [*ProblemKind, ProblemKind("of-a-later-version")]
    problems = [Problem(kind, subject, "It is off.", "Start it.") for kind in kinds for subject in ("", "a:b")]
    found = ProblemList(problems, "", has_receiver=True)
    sent = json.loads(json.dumps(PROBLEM_LIST.write(found)))
    assert {problem["kind"] for problem in sent["problems"]} == KINDS_OF_0_8
    assert PROBLEM_LIST.read(sent).document() == found.document()
