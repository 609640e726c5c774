"""The HTML report loads nothing, and all text in it is escaped."""

from collections.abc import Callable
from html.parser import HTMLParser

from dts_tools.bench.html_report import render_html
from dts_tools.bench.measurements import BenchmarkReport, Measurement, Series

HOSTILE = "<script>alert('x')</script>\" onload=\"x & <b>"
VOID = {"meta", "rect", "line", "circle", "polyline"}
"""Elements without an end tag that the report uses."""


class Elements(HTMLParser):
    """Parses a page into elements with attributes. Fails if they are not closed in order."""

    def __init__(self, text: str) -> None:
        super().__init__()
        self.found: list[tuple[str, dict[str, str | None]]] = []
        self.texts: list[str] = []
        self._open: list[str] = []
        self.feed(text)
        self.close()
        assert self._open == []

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.found.append((tag, dict(attrs)))
        if tag not in VOID:
            self._open.append(tag)

    def handle_startendtag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.found.append((tag, dict(attrs)))

    def handle_endtag(self, tag: str) -> None:
        assert self._open.pop() == tag

    def handle_data(self, data: str) -> None:
        self.texts.append(data)


def test_hostile_text_is_escaped(figure: Callable[..., Measurement]) -> None:
    hostile = figure(
        id=HOSTILE, title=HOSTILE, floor_title=HOSTILE, unit=HOSTILE, section=HOSTILE, others=2.0, samples=(1.0, 2.0)
    )
    plain = figure(others=2.0, samples=(1.0, 2.0))
    shown = render_html(BenchmarkReport({HOSTILE: HOSTILE}, 1, [hostile]))
    assert [tag for tag, _ in Elements(shown).found] == [
        tag for tag, _ in Elements(render_html(BenchmarkReport({"x": "y"}, 1, [plain]))).found
    ]
    assert "<script" not in shown
    assert not [name for _, attributes in Elements(shown).found for name in attributes if name.startswith("on")]


def test_it_supports_light_and_dark_screens() -> None:
    shown = render_html(BenchmarkReport({}, 1, []))
    assert "color-scheme: light dark" in shown
    assert "@media (prefers-color-scheme: dark)" in shown


def test_disturbed_figures_are_named(figure: Callable[..., Measurement]) -> None:
    assert "Other programs" not in render_html(BenchmarkReport({}, 1, [figure()]))
    assert "cores during: kill.p50." in render_html(
        BenchmarkReport({}, 1, [figure(), figure(id="kill.p50", others=1.0)])
    )


def test_a_server_without_a_disk_is_marked(figure: Callable[..., Measurement]) -> None:
    def marked(file_system: str, group: str) -> bool:
        return "Set TMPDIR" in render_html(BenchmarkReport({"fileSystem": file_system}, 1, [figure(group=group)]))

    assert [marked("tmpfs", "server"), marked("ext4", "server"), marked("tmpfs", "engine")] == [True, False, False]


def test_charts_can_show_zero_and_single_times(figure: Callable[..., Measurement]) -> None:
    nothing = figure(dts=Series((0.0,)), floor=Series((0.0,)), samples=(0.0,))
    drawn = Elements(render_html(BenchmarkReport({}, 1, [nothing]))).found
    assert "svg" in [tag for tag, _ in drawn]
    assert not {"nan", "inf"} & {value for _, attributes in drawn for value in attributes.values()}
