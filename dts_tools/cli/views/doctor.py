"""The output of `dts doctor`: tables and advice on a terminal, plain rows in a pipe, or one JSON document."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import replace

from dts_tools.doctor.report import Report
from dts_tools.doctor.rules import Finding
from dts_tools.doctor.verdicts import CheckResult, Verdict
from dts_tools.output.console import Cell, on_terminal, print_details, print_json, print_line, print_note, print_table

SHOWN = 20
"""How many findings are shown on a terminal."""
LONG_REASON = 100
"""A reason for unknown checks is not repeated in each row if it has more characters."""
_STYLES = {Verdict.OK: "green", Verdict.WARN: "yellow", Verdict.BAD: "bold red", Verdict.UNKNOWN: "magenta"}
_TITLES = {"machine": "This machine", "redis": "Redis", "processes": "Processes", "store": "Stored data"}
_CLOSING = {
    Verdict.OK: "No problems.",
    Verdict.WARN: "No problems, but some warnings.",
    Verdict.BAD: "Problems were found.",
    Verdict.UNKNOWN: "No problems were found, but some checks could not run.",
}


def show(report: Report) -> None:
    """Print the report: tables and advice on a terminal, rows in a pipe.

    The columns of a row are verdict, check, subject, finding, and what to do or what was done. A check with several
    findings has a row for each.
    """
    if not on_terminal():
        print_table(("verdict", "check", "subject", "seen", "advice"), _rows(report))
        return
    for section, checks in report.sections.items():
        print_line(_TITLES.get(section, section.capitalize()))
        _show_checks(checks)
        print_line("")
    _show_findings(list(report.findings))
    _show_advice([checked for checks in report.sections.values() for checked in checks if checked.advice])
    print_note(Cell(_CLOSING[report.verdict], _STYLES[report.verdict]))


def show_json(report: Report) -> None:
    """Print the report as one JSON document."""
    checks = [_check_record(section, checked) for section, checks in report.sections.items() for checked in checks]
    examination = report.examination
    print_json(
        {
            "verdict": report.verdict,
            "checks": checks,
            "findings": [_finding_record(finding) for finding in report.findings],
            "tasksLookedAt": examination.looked if examination else 0,
            "tasksRead": examination.read if examination else 0,
        }
    )


def _rows(report: Report) -> Iterator[tuple[str, ...]]:
    found = defaultdict(list)
    for finding in report.findings:
        found[finding.rule.name].append(finding)
    for checks in report.sections.values():
        for checked in _without_repeats(checks):
            if checked.name not in found:
                yield checked.verdict, checked.name, "", checked.seen, checked.advice
            for finding in found.get(checked.name, ()):
                yield _verdict(finding), checked.name, finding.subject, finding.seen, finding.done or checked.advice


def _without_repeats(checks: Sequence[CheckResult]) -> Iterator[CheckResult]:
    first_with: dict[str, str] = {}
    for checked in checks:
        first = first_with.setdefault(checked.seen, checked.name)
        if checked.verdict is Verdict.UNKNOWN and first != checked.name and len(checked.seen) > LONG_REASON:
            yield replace(checked, seen=f"the same reason as for {first}")
        else:
            yield checked


def _show_checks(checks: Sequence[CheckResult]) -> None:
    """Print a table of checks. If none could run, all for the same reason, print that reason once."""
    if len(checks) > 1 and {(checked.verdict, checked.seen) for checked in checks} == {
        (Verdict.UNKNOWN, checks[0].seen)
    }:
        print_details([("not checked", ", ".join(checked.name for checked in checks)), ("why", checks[0].seen)])
        return
    rows = [
        (checked.name, Cell(checked.verdict, _STYLES[checked.verdict]), checked.seen)
        for checked in _without_repeats(checks)
    ]
    print_table(("check", "verdict", "found"), rows)


def _show_findings(findings: Sequence[Finding]) -> None:
    if not findings:
        return
    rows = [
        (
            finding.rule.name,
            Cell(_verdict(finding), _STYLES[_state(finding)]),
            finding.subject,
            finding.done or finding.seen,
        )
        for finding in findings[:SHOWN]
    ]
    print_table(("check", "verdict", "subject", "found or done"), rows)
    if len(findings) > SHOWN:
        print_line(f"… and {len(findings) - SHOWN} more: --json lists them")
    print_line("")


def _show_advice(checks: Sequence[CheckResult]) -> None:
    if checks:
        print_details((checked.name, checked.advice) for checked in checks)
        print_line("")


def _verdict(finding: Finding) -> str:
    return "repaired" if finding.done else finding.rule.verdict


def _state(finding: Finding) -> Verdict:
    return Verdict.OK if finding.done else finding.rule.verdict


def _check_record(section: str, checked: CheckResult) -> dict[str, object]:
    return {
        "section": section,
        "check": checked.name,
        "verdict": checked.verdict,
        "seen": checked.seen,
        "advice": checked.advice or None,
    }


def _finding_record(finding: Finding) -> dict[str, object]:
    return {
        "check": finding.rule.name,
        "verdict": _verdict(finding),
        "subject": finding.subject,
        "seen": finding.seen,
        "repaired": finding.done or None,
    }
