"""Writes a report as one HTML page without scripts or other files."""

from collections.abc import Iterable, Iterator
from html import escape
from itertools import groupby

from dts_tools.bench.charts import bars, distribution
from dts_tools.bench.measurements import IN_MEMORY, QUIET, RATE, BenchmarkReport, Measurement, number

STYLE = """
:root { color-scheme: light dark; --ink: #1b1f24; --dim: #59636e; --paper: #ffffff; --rule: #d1d9e0;
  --dts: #0969da; --floor: #a9b4c0; --mark: #9a6700; }
@media (prefers-color-scheme: dark) { :root { --ink: #e6edf3; --dim: #9198a1; --paper: #0d1117; --rule: #3d444d;
  --dts: #4493f8; --floor: #59636e; --mark: #d29922; } }
body { font: 15px/1.5 system-ui, sans-serif; color: var(--ink); background: var(--paper); margin: 2rem auto;
  max-width: 52rem; padding: 0 1rem; }
h1 { font-size: 1.5rem; } h2 { font-size: 1.15rem; margin-top: 2.2rem; } h3 { font-size: 1rem; margin-bottom: .2rem; }
.dim { color: var(--dim); } .mark { color: var(--mark); }
table { border-collapse: collapse; width: 100%; font-variant-numeric: tabular-nums; }
th, td { border-bottom: 1px solid var(--rule); padding: .3rem .5rem; text-align: right; white-space: nowrap; }
th:first-child, td:first-child { text-align: left; white-space: normal; }
dl { display: grid; grid-template-columns: max-content 1fr; gap: .1rem 1rem; } dd { margin: 0; }
svg { width: 100%; height: auto; } svg text { fill: var(--ink); font: 12px system-ui, sans-serif; }
.dts { fill: var(--dts); } .floor { fill: var(--floor); } .run { fill: var(--ink); }
.range, .axis { stroke: var(--ink); } .grid { stroke: var(--rule); }
.line { fill: none; stroke: var(--dts); stroke-width: 2; }
"""


def render_html(sheet: BenchmarkReport) -> str:
    """Return the page. All text is escaped."""
    return "\n".join(
        [
            "<!doctype html>",
            '<html lang="en"><head><meta charset="utf-8"><title>dts bench</title>',
            '<meta name="viewport" content="width=device-width, initial-scale=1">',
            # A second protection: even if some text were not escaped, it could not load anything.
            """<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">""",
            f"<style>{STYLE}</style></head><body>",
            *_head(sheet),
            *(f"<h2>{escape(title)}</h2>{_table(figures)}" for title, figures in sheet.groups.items()),
            *_sections(sheet.figures),
            "</body></html>\n",
        ]
    )


def format_ratio(figure: Measurement) -> str:
    """Format the ratio: a percentage of the floor for rates, a factor for times."""
    if figure.unit == RATE:
        return f"{figure.ratio:.0%}" if figure.ratio >= 0.01 else f"{figure.ratio:.1%}"
    return f"{figure.ratio:.2g} ×" if figure.ratio < 10 else f"{figure.ratio:.0f} ×"


def _head(sheet: BenchmarkReport) -> Iterator[str]:
    yield "<h1>dts bench</h1>"
    yield (
        "<p>Each figure is compared with its floor, the same work without dts or its agent, measured in the same run. "
        f"It is the median of {sheet.rounds} rounds, shown with the lowest and the highest.</p>"
    )
    if sheet.in_memory:
        yield f'<p class="mark">{escape(IN_MEMORY)}</p>'
    if sheet.noisy:
        noisy = ", ".join(sheet.noisy)
        yield (
            f'<p class="mark">Other programs used more than {QUIET:g} cores during: {escape(noisy)}. '
            "Repeat them on an idle machine.</p>"
        )
    rows = "".join(f"<dt>{escape(name)}</dt><dd>{escape(value)}</dd>" for name, value in sheet.machine.items())
    yield f'<dl class="dim">{rows}</dl>'


def _table(figures: Iterable[Measurement]) -> str:
    heads = ("", "dts", "range", "floor", "of floor", "others")
    rows = "".join(f"<tr>{''.join(f'<td>{escape(cell)}</td>' for cell in _cells(figure))}</tr>" for figure in figures)
    return f"<table><tr>{''.join(f'<th>{head}</th>' for head in heads)}</tr>{rows}</table>"


def _cells(figure: Measurement) -> tuple[str, ...]:
    return (
        figure.title,
        f"{number(figure.dts.median)} {figure.unit}",
        f"{number(figure.dts.low)} – {number(figure.dts.high)}",
        number(figure.floor.median),
        format_ratio(figure),
        f"{figure.others:.2f} cores",
    )


def _sections(figures: Iterable[Measurement]) -> Iterator[str]:
    for section, members in groupby(figures, key=lambda figure: figure.section):
        yield f"<h2>{escape(section)}</h2>"
        for figure in members:
            yield f'<h3>{escape(figure.title)}</h3><p class="dim">floor: {escape(figure.floor_title)}</p>'
            yield bars(figure)
            if figure.samples:
                yield distribution(figure.samples, figure.unit)
