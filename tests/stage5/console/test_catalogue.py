"""All texts exist in every language with the same placeholders, and are used."""

import re
from pathlib import Path

import pytest

from common.process.catalogue import read_catalogue
from stage5_ops.console import catalogue
from stage5_ops.console.catalogue import LANGUAGES, load_catalogue

pytestmark = pytest.mark.long

PACKAGE = Path(catalogue.__file__).parent
LITERAL = re.compile(r"""["']([a-z-]+(?:\.[A-Za-z_-]+)+)["']""")
MADE = (
    *("chat.", "device.sso", "device.second"),
    "step-count.",
    *("repairs.state.", "repairs.item.", "backfills.state."),
    *("days.state.", "days.reason.", "days.why.", "work.rule-", "work.because-", "work.change-"),
    *("work.superseded", "work.cancelled", "work.missed", "work.not-started", "work.outdated", "work.unknown"),
    "work.schedule-",
    *("repairs.group.", "repairs.now-", "work.paused"),
    *("home.runs-missing-", "home.problems-", "home.failing-", "home.behind-", "home.failed-"),
    "bundle.action.",
    "revocation.outcome.",
    *("audit.did.", "audit.one.", "audit.many.", "audit.why.", "download."),
    "files.all.",
    "files.why.",
    *("loans.accept", "loans.unshare", "loans.done.", "loans.sure."),
    "files.uploading",
    "files.lost",
    "status.",
    "state.",
    "unit.",
    "log.",
    "role.",
    "problem.",
    "advice.",
    "health.",
    "nav.",
    "cancel.",
    "retry.",
    "drain.",
    "resume.",
    "submit.",
    "alarm.",
    "runbook.",
    "headline.",
    "reason.",
    "placement.",
    "event.",
    "field.",
    *("editor.repeat.", "editor.start.", "editor.type."),
    *("runs-on.", "setting."),
    "group.",
    "choice.",
    "agents.policy.",
    "schedule.",
    "overlap.",
    "catchup.",
    "save.",
    "pause.",
    "unpause.",
    "run.",
    "notifications.",
    "board.",
    "work.paused",
    "join.",
    "severity.",
    *("problem-kind.", "audit.detail.", "audit.wrote."),
    *("approvals.by.", "approvals.state.", "approvals.done."),
    *("daykind.", "daymark.", "dayoff.", "weekday.", "late-cause.", "sessions.ended", "sessions.gone"),
)
"""The beginnings of ids that are completed by statuses, roles, errors or answers."""


@pytest.mark.parametrize("language", LANGUAGES)
def test_each_language_has_the_same_texts_and_placeholders(language: str) -> None:
    shape = {text_id: sorted(re.findall(r"{\w*}", text)) for text_id, text in load_catalogue(language).texts.items()}
    assert shape == {
        text_id: sorted(re.findall(r"{\w*}", text)) for text_id, text in load_catalogue("en").texts.items()
    }
    assert not [text_id for text_id, text in load_catalogue(language).texts.items() if not text.strip()]


def test_a_plug_in_without_chinese_texts_adds_its_english_ones(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "english_only").mkdir()
    (tmp_path / "english_only" / "en.toml").write_text('nav.reports = "Reports"')
    monkeypatch.syspath_prepend(tmp_path)
    texts = read_catalogue("zh-CN", "stage5_ops.console.words", "english_only")
    assert (texts["nav.tasks"], texts["nav.reports"]) == ("任务", "Reports")


def test_all_texts_are_used_and_all_used_texts_exist() -> None:
    patterns = ["console/*.py", "*/*pages/*.py", "*/*/console/**/*.py", "*/*/**/*pages.py", "**/templates/*.html"]
    patterns.append("*/*/form.py")
    sources = [source for pattern in patterns for source in PACKAGE.parent.glob(pattern)]
    used_ids = {text_id for source in sources for text_id in LITERAL.findall(source.read_text())}
    used_ids = {text_id for text_id in used_ids if not text_id.endswith((".html", ".css", ".js", ".svg"))}
    # These are the beginnings of ids, and a field of a repair's plan.
    used_ids -= {"work.rule-", "work.because-", "work.change-", "reason.code"}
    # These are the ids of messages that a page looks for.
    used_ids -= {"run.overlaps"}
    known = set(load_catalogue("en").texts)
    groups = {text_id.partition(".")[0] for text_id in known if "." in text_id}
    assert {text_id for text_id in used_ids if text_id.partition(".")[0] in groups} <= known
    assert {one for one in known if not one.startswith(MADE)} <= used_ids | {"again"}


def test_templates_contain_no_text_of_their_own() -> None:
    """Except names that are the same in all languages."""
    same = {"dts", "task-api", "uv", "Grafana", "args", "again", "–", "→", "·"}
    for page in PACKAGE.parent.glob("**/templates/*.html"):
        text = re.sub(
            r"{[{%#].*?[}%#]}|<(?:code|pre|svg).*?</(?:code|pre|svg)>|<[^>]*>", " ", page.read_text(), flags=re.DOTALL
        )
        assert set(re.findall(r"[^\W\d_]{2,}(?:-\w+)*", text)) <= same, page.name
