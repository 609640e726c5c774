"""Codes are for programs. Pages show words for them, in each language."""

import re
from collections.abc import Callable, Iterable
from pathlib import Path

import pytest

from common.domain.result import Reason
from common.domain.rights import Role
from common.domain.status import Status
from common.features.audit.entry import Detail
from common.process.catalogue import LANGUAGES
from stage4_api.api.handling.problems import KINDS
from stage5_ops.base.problems import ProblemKind
from stage5_ops.console.catalogue import load_catalogue
from stage5_ops.console.codes import problem_name
from stage5_ops.system.pages.audit import VERBS

EVENTS = Path(__file__).parents[3] / "docs" / "reference" / "events.md"


def events() -> set[str]:
    found = re.findall(r"`(task|workflow|schedule|system)\.([a-z]+)`", EVENTS.read_text())
    return {f"{subject}-{event}" for subject, event in found}


CODES: dict[str, Callable[[], Iterable[str]]] = {
    "problem": lambda: KINDS,
    "problem-kind": lambda: ProblemKind,
    "status": lambda: Status,
    "reason": lambda: Reason,
    "role": lambda: Role,
    "audit.did": lambda: VERBS,
    "audit.detail": lambda: Detail,
    "notifications": events,
}
"""Each table of the catalogues, and the codes that need a text in it."""


@pytest.mark.parametrize("language", LANGUAGES)
@pytest.mark.parametrize("table", CODES)
def test_each_code_has_words(table: str, language: str) -> None:
    words = load_catalogue(language)
    texts = {str(code): words.get(f"{table}.{code}") for code in CODES[table]()}
    is_translated = re.compile(r"[\u4e00-\u9fff]" if language == "zh-CN" else "[a-z]").search
    missing = [code for code, text in texts.items() if not is_translated(text)]
    assert texts
    assert not missing, f"add them to [{table}] in stage5_ops/console/words/{language}.toml"


@pytest.mark.parametrize(
    ("problem_id", "english", "chinese"),
    [
        ("notifications-failing:secret:dts.chat", "Notifications not delivered: Team's chat", "通知无法送达：团队群聊"),
        ("billing/agent-lost:db1", "Agent lost: db1 (project billing)", "执行节点失联：db1（项目 billing）"),
        ("disk-full:server:store", "Disk full: the server's store", "磁盘已满：服务器的存储"),
        ("archive-failing", "Archiving fails", "归档失败"),
        ("of-a-newer-server:{x}", "of-a-newer-server: {x}", "of-a-newer-server：{x}"),
    ],
)
def test_a_problem_is_named_by_its_kind_and_subject(problem_id: str, english: str, chinese: str) -> None:
    assert [problem_name(problem_id, load_catalogue(language)) for language in LANGUAGES] == [english, chinese]
