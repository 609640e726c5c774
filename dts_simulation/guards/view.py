"""Prints the list of guards, and what happens without one of them."""

from collections import Counter
from collections.abc import Sequence
from dataclasses import asdict, replace

from click import echo

from dts_simulation.guards.catalogue import GUARDS
from dts_simulation.guards.experiment import Recording, Search, Step, find_violation, repeat_with_guard
from dts_simulation.guards.removal import locate
from dts_simulation.plan import Plan
from dts_simulation.sequence_diagram import SequenceDiagram
from dts_tools.demo.engine.texts import Texts
from dts_tools.output.console import print_json, waiting
from dts_tools.output.exit_codes import ExitCode

RUNNING = {"command.start": 1, "command.end": -1, "command.killed": -1}
"""How a step changes the number of commands on its machine."""


def list_guards(texts: Texts, *, as_json: bool) -> None:
    """Print the name, stage and rule of each guard."""
    rows = [{"name": name, "stage": guard.stage, "rule": texts(f"{name}.rule")} for name, guard in GUARDS.items()]
    if as_json:
        print_json(rows)
        return
    for row in rows:
        echo(texts("view.row", **row))
    echo("\n" + texts("view.try"))


def show_without(name: str, search: Search, texts: Texts, *, as_json: bool) -> ExitCode:
    """Run the experiment and print it. It succeeds if the promise breaks without the guard, and none with it."""
    changes = [locate(edit) for edit in search.guard.edits]
    with waiting(texts("view.searching")):
        broken = find_violation(search)
        guarded = repeat_with_guard(broken) if broken else None
    if as_json:
        runs = {"without": _as_json(broken, texts), "with": _as_json(guarded, texts)}
        print_json({"guard": name, "changes": [asdict(change) for change in changes], **runs})
    else:
        echo(texts("view.guard", name=name, stage=search.guard.stage, rule=texts(f"{name}.rule")))
        for change in changes:
            echo(f"  {change.file}:{change.line}\n  - {change.before}\n  + {change.after}")
        if broken and guarded:
            _compare(name, broken, guarded, texts)
        else:
            echo("\n" + texts("view.not_found", name=name))
    return ExitCode.OK if guarded and not guarded.violations else ExitCode.FAILED


def _compare(name: str, broken: Recording, guarded: Recording, texts: Texts) -> None:
    plan = broken.plan
    before, after = (texts("view.size", **_size(found)) for found in (GUARDS[name].plan(plan.seed), plan))
    echo("\n" + texts("view.found", seed=plan.seed, before=before, after=after))
    used = {end for step in (*broken.steps, *guarded.steps) for end in (step.source, step.target)}
    diagram = SequenceDiagram([column for column in plan.names if column in used], echo)
    without, with_guard = _essential(broken.steps), _essential(guarded.steps)
    _draw(diagram, without, texts)
    seen = broken.violations[0].partition("\n")[0]
    echo("\n" + texts("view.broken", effect=texts(f"{name}.effect"), seen=seen))
    pairs = list(zip(without, with_guard, strict=False))
    equal = next((n for n, (old, new) in enumerate(pairs) if _content(old) != _content(new)), len(pairs))
    _draw(diagram, with_guard, texts, skip=equal)
    echo()
    echo(texts("view.still", seen=guarded.violations[0]) if guarded.violations else texts("view.kept"))
    echo(texts("view.next", name=name, first=plan.seed + 1))


def _content(step: Step) -> Step:
    return replace(step, at=0.0, evidence=False)


def _essential(steps: Sequence[Step]) -> list[Step]:
    """Leave out the repetitions of a request that keeps failing, and second lines about one event."""
    kept: list[Step] = []
    for step in steps:
        if kept and replace(kept[-1], fate="") == step:
            continue
        if kept and step.kind == "step.dies" and kept[-1].kind in ("fault.kill", "fault.power", "fault.container"):
            continue
        failed = step.fate == "not answered" or step.kind == "step.refused"
        if not (failed and _content(step) in map(_content, kept)):
            kept.append(step)
    return kept


def _draw(diagram: SequenceDiagram, steps: Sequence[Step], texts: Texts, skip: int = 0) -> None:
    echo()
    diagram.head()
    running = Counter[str]()
    for number, step in enumerate(steps):
        running[step.source] += RUNNING.get(step.kind, 0)
        if number >= skip:
            row = diagram.row(step.at, step.source, step.target, step.fate, busy=+running)
            echo(f"{row}{'!' if step.evidence else ' '} {_label(step, texts)}")


def _label(step: Step, texts: Texts) -> str:
    return texts(step.kind, **step.values) + (texts(f"fate.{step.fate}") if step.fate else "")


def _size(plan: Plan) -> dict[str, int]:
    return {"tasks": plan.sizes.tasks, "processes": len(plan.sizes.members(plan.stage)), "faults": len(plan.faults)}


def _as_json(run: Recording | None, texts: Texts) -> dict[str, object] | None:
    if run is None:
        return None
    steps = [
        {"at": round(step.at, 3), "from": step.source, "to": step.target, "text": _label(step, texts)}
        for step in _essential(run.steps)
    ]
    return {"seed": run.plan.seed, **_size(run.plan), "ids": run.tasks, "steps": steps, "violations": run.violations}
