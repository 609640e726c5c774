"""A picture of a workflow: each task in a column to the right of all that it needs. Only numbers go into the SVG."""

from collections.abc import Sequence
from dataclasses import dataclass
from graphlib import TopologicalSorter

from rich.cells import cell_len, set_cell_size

from common.features.workflows.answers import StepDocument
from stage5_ops.base.step_names import step_label

WIDTH, HEIGHT, GAP, ROW = 150, 34, 60, 46
"""The size of a box, and the distances between columns and rows."""
MOST = 200
"""Tasks in a picture; of a larger workflow only the table is shown."""
LONGEST = 17
"""Letters of a name that fit into a box. A Chinese character counts as two."""


@dataclass(frozen=True, slots=True)
class Node:
    """The box of a task."""

    task: StepDocument
    x: int
    y: int

    @property
    def label(self) -> str:
        name = step_label(self.task)
        count = f" ({sum(self.task['counts'].values()):,})" if "counts" in self.task else ""
        room = LONGEST - len(count)
        return (name if cell_len(name) <= room else f"{set_cell_size(name, room - 1).rstrip()}…") + count


@dataclass(frozen=True, slots=True)
class GraphLayout:
    """All boxes, and the paths between them."""

    width: int
    height: int
    nodes: Sequence[Node]
    edges: Sequence[str]


def layout_graph(tasks: Sequence[StepDocument]) -> GraphLayout | None:
    """Draw the tasks of a workflow; None if there are too many."""
    if not 0 < len(tasks) <= MOST:
        return None
    by_name = {str(task["name"]): task for task in tasks}
    needs = {name: [need for need in task["needs"] if need in by_name] for name, task in by_name.items()}
    columns: list[list[str]] = []
    depths: dict[str, int] = {}
    for name in TopologicalSorter(needs).static_order():
        depths[name] = max((depths[need] + 1 for need in needs[name]), default=0)
        columns += [[]] if depths[name] == len(columns) else []
        columns[depths[name]].append(name)
    rows: dict[str, int] = {}
    for column in columns:
        # Near those that it needs: so fewer lines cross.
        column.sort(key=lambda name: sum(rows[need] for need in needs[name]) / max(1, len(needs[name])))
        rows |= {name: row for row, name in enumerate(column)}
    nodes = {name: Node(by_name[name], (WIDTH + GAP) * depths[name] + 1, ROW * rows[name] + 1) for name in by_name}
    edges = [_edge(nodes[need], nodes[name]) for name in by_name for need in needs[name]]
    width = len(columns) * (WIDTH + GAP) - GAP + 2
    return GraphLayout(width, ROW * max(map(len, columns)) - (ROW - HEIGHT) // 2 + 2, list(nodes.values()), edges)


def _edge(start: Node, end: Node) -> str:
    x1, y1, x2, y2 = start.x + WIDTH, start.y + HEIGHT // 2, end.x, end.y + HEIGHT // 2
    if x2 - x1 == GAP:
        return f"M{x1} {y1} {_curve(x1, y1, y2)} H{x2}"
    # An arrow that passed behind a box would seem to start there, so it runs between two rows.
    between = y1 + ROW // 2
    return f"M{x1} {y1} {_curve(x1, y1, between)} H{x2 - GAP} {_curve(x2 - GAP, between, y2)} H{x2}"


def _curve(x: int, y1: int, y2: int) -> str:
    """Return a curve across the gap that begins at `x`. It leaves room for the head of an arrow."""
    width = GAP - 10
    return f"C{x + width // 2} {y1} {x + width // 2} {y2} {x + width} {y2}"
