"""The index of the documentation, and the parts of `make docs`. CI builds the site itself."""

import json
import os
import re
import shutil
from pathlib import Path

import pytest
from click.testing import CliRunner

import dts_client
from dts_tools import manual
from dts_tools.cli.root import root
from dts_tools.learning_path.reading import reading_guide
from dts_tools.manual.chinese import join_lines
from dts_tools.manual.links import broken_links
from dts_tools.manual.recordings import record_demos
from dts_tools.manual.site import FILES, extend_pages, navigation
from stage5_ops.console.manual import manual_html
from tests.support.doc_pages import ROOT

pytestmark = pytest.mark.long


def test_the_index_lists_every_page_once() -> None:
    listed = [(ROOT / "docs" / page.path).resolve() for pages in manual.groups().values() for page in pages]
    pages = {*ROOT.glob("docs/*.md"), *ROOT.glob("docs/reference/*.md"), *ROOT.glob("stage*_*/README*.md")}
    assert pages - set(listed) == {ROOT / "docs" / f"{name}.md" for name in manual.INDEXES}
    assert len(listed) == len(set(listed))


def test_each_of_four_readers_has_a_path_of_six_to_ten_pages() -> None:
    assert [6 <= len(pages) <= 10 for pages in manual.paths().values()] == [True] * 4


def test_the_site_has_a_tab_for_each_path_and_every_page_once() -> None:
    tabs = navigation()
    assert [title for tab in tabs[1:5] for title in tab] == list(manual.paths())
    pages = re.findall(r"[\w./-]+\.md", str(tabs))
    listed = [page for pages in manual.groups().values() for page in pages]
    assert len(pages) == len(set(pages)) == len(["README", *manual.INDEXES, *listed])


def test_neither_the_site_nor_the_console_links_to_a_page_for_contributors() -> None:
    copied = {file for pattern in FILES for file in ROOT.glob(pattern)}
    for link in ("../CONTRIBUTING.md", "adr/README.md", "../tests/README.md", "../common/store/README.md"):
        assert (ROOT / "docs" / link).resolve(strict=True) not in copied
        assert manual_html(f"[text]({link}#part)", "architecture").strip() == "<p>text</p>"


def test_the_reference_has_every_public_name_of_the_client() -> None:
    lines = (ROOT / "docs/reference/dts_client.md").read_text().splitlines()
    assert [name for name in dts_client.__all__ if f"::: dts_client.{name}" not in lines] == []


def test_dts_docs_lists_the_pages_by_group_as_json() -> None:
    listed = json.loads(CliRunner().invoke(root, ["docs", "--json"]).stdout)
    assert list(listed["groups"]) == ["learn", "write-programs", "run-work", "operate", "reference", "chinese"]
    grouped = [name for names in listed["groups"].values() for name in names]
    assert sorted([*manual.INDEXES, *grouped]) == listed["pages"]


def test_dts_docs_lists_the_pages_by_group_on_a_terminal(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("dts_tools.cli.commands.docs.on_terminal", lambda: True)
    blocks = CliRunner().invoke(root, ["docs"]).stdout.split("\n\n")
    [operate] = [block for block in blocks if block.startswith("Operate:\n")]
    assert "runbooks Prometheus, and what to do about each alert" in " ".join(operate.split())


@pytest.mark.parametrize("link", ["#top", "../", "/index.html#%E7%A7%9F%E7%BA%A6", "a.webp", "https://example.org/x"])
def test_a_link_that_works_is_accepted(tmp_path: Path, link: str) -> None:
    assert broken_links(_site(tmp_path, f'<a href="{link}">')) == []


@pytest.mark.parametrize(
    ("html", "problem"),
    [
        ('<a href="gone.html">', "gone.html: the site has no such file"),
        ('<img src="b.webp">', "b.webp: the site has no such file"),
        ('<a href="../../outside.txt">', "../../outside.txt: the site has no such file"),
        ('<a href="#gone">', "#gone: the page has no such anchor"),
        ('<a href="../index.html#top">', "../index.html#top: the page has no such anchor"),
    ],
)
def test_a_broken_link_is_reported_with_its_page(tmp_path: Path, html: str, problem: str) -> None:
    assert broken_links(_site(tmp_path, html)) == [f"docs/page.html: {problem}"]


@pytest.mark.parametrize(
    ("written", "shown"),
    [
        ("任务\n管理\n器", "任务管理器"),
        ("- 结束。\n  `dts` 是", "- 结束。`dts` 是"),
        ("> 见[术语](a.md)\n> **租约**", "> 见[术语](a.md)**租约**"),
        *((same, same) for same in ("一个\nAgent", "# 标题\n正文", "- 一。\n- 二。", "```\n任务\n任务\n```")),
    ],
)
def test_a_line_break_in_chinese_prose_does_not_become_a_space(written: str, shown: str) -> None:
    assert join_lines(written) == shown


def test_the_readmes_get_their_tiny_code_links_to_its_lines_and_their_demo(tmp_path: Path) -> None:
    for readme in ROOT.glob("stage*_*/README*.md"):
        (tmp_path / readme.parent.name).mkdir(exist_ok=True)
        shutil.copy(readme, tmp_path / readme.parent.name)
    extend_pages(tmp_path, recorded=[3])
    page = (tmp_path / "stage3_kafka/README.zh-CN.md").read_text()
    code = (ROOT / "stage3_kafka/tiny/agent.py").read_text()
    [line] = re.findall(r'href="#line-agent-(\d+)".*--show runs-twice', page)
    assert "consumer.commit()" in code.splitlines()[int(line) - 1]
    assert code in page
    assert page.startswith("---\nlang: zh-CN\n")
    assert 'href="../demo-3.html?lang=zh-CN"' in page
    assert "Demo 2 was not recorded" in (tmp_path / "stage2_zk/README.md").read_text()


@pytest.mark.parametrize(
    ("written", "shown"),
    [
        ("[providers](../common/rpc/providers.py)", "[providers](../common/rpc/providers.py.md)"),
        (
            "[providers](../common/rpc/providers.py#L7-L9)",
            "[providers](../common/rpc/providers.py.md#line-providers-7)",
        ),
        ("[a folder](../common/rpc/)", "a folder"),
        ("[for contributors](../tests/README.md#write-a-test)", "for contributors"),
        ("[missing](../common/rpc/missing.py)", "[missing](../common/rpc/missing.py)"),
    ],
)
def test_a_link_to_a_source_file_leads_to_a_page_with_its_code(tmp_path: Path, written: str, shown: str) -> None:
    page = tmp_path / "docs/page.md"
    page.parent.mkdir()
    page.write_text(written)
    extend_pages(tmp_path, recorded=[])
    assert page.read_text() == shown
    listings = [file.read_text() for file in tmp_path.rglob("*.py.md")]
    assert ["def register_provider" in listing for listing in listings] == [True] * shown.count(".py.md")


@pytest.mark.parametrize(("language", "name"), [("en", "README.md"), ("zh-CN", "README.zh-CN.md")])
def test_the_readmes_get_the_excerpts_of_dts_read(tmp_path: Path, language: str, name: str) -> None:
    for readme in ROOT.glob(f"stage*_*/{name}"):
        (tmp_path / readme.parent.name).mkdir()
        shutil.copy(readme, tmp_path / readme.parent.name)
    extend_pages(tmp_path, recorded=[])
    for stage in range(1, 6):
        [page] = [file.read_text() for file in tmp_path.glob(f"stage{stage}_*/{name}")]
        for comparison in reading_guide(stage, language).comparisons:
            assert comparison.remedy in page
            for excerpt in comparison.solution + comparison.real:
                assert f'title="{excerpt.file}" linenums="{excerpt.first}"}}\n{excerpt.code}\n' in page


@pytest.mark.parametrize("demo", ["exit 1", "exec sleep 600", 'echo "<html>" >"$5"'])
def test_a_demo_that_fails_or_stalls_is_left_out_with_a_warning(
    tmp_path: Path, demo: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert record_demos(ROOT, tmp_path, limit=0.1, dts=("sh", "-c", demo)) == {}
    assert capsys.readouterr().err.count("Warning: the site lacks demo") == 5


def test_only_a_recording_that_is_older_than_the_code_is_made_again(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    dts = ("sh", "-c", 'echo "</html>" >"$5"')
    (tmp_path / "common").mkdir()
    (tmp_path / "common/code.py").touch()
    recordings = record_demos(tmp_path, tmp_path, dts=dts)
    capsys.readouterr()
    os.utime(recordings[2], (0, 0))
    assert record_demos(tmp_path, tmp_path, dts=dts) == recordings
    assert re.fullmatch(r"Recording demo 2\nDemo 2 recorded after \d+ s\n", capsys.readouterr().out)


def test_a_demo_that_fails_gets_no_second_try(tmp_path: Path) -> None:
    second_try = 'if [ -e "$5.tried" ]; then echo "</html>" >"$5"; else touch "$5.tried"; exit 1; fi'
    assert record_demos(ROOT, tmp_path, dts=("sh", "-c", second_try)) == {}


def test_each_demo_has_the_whole_time_limit(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    limits: list[float] = []
    monkeypatch.setattr("subprocess.run", lambda _command, **options: limits.append(options["timeout"]))
    record_demos(ROOT, tmp_path)
    assert limits == [600] * 5


def _site(folder: Path, html: str) -> Path:
    site = folder / "site"
    (site / "docs").mkdir(parents=True)
    (folder / "outside.txt").touch()
    (site / "docs" / "a.webp").touch()
    (site / "index.html").write_text('<h1 id="租约">', encoding="utf-8")
    (site / "docs" / "page.html").write_text(f'<h1 id="top">{html}')
    return site
