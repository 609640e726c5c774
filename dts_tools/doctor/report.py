"""The report of `dts doctor`: all checks, and the findings in the store."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from dts_tools.doctor.roles import NAMES as ROLES
from dts_tools.doctor.rules import AGENTS, HASHES, HISTORIES, RULES, Finding, FindingGroup, Rule
from dts_tools.doctor.server import NAMES
from dts_tools.doctor.store_check import StoreCheck
from dts_tools.doctor.verdicts import CheckResult, Verdict, unknown

NAMED = 3
"""How many tasks, keys or agents a check lists. The findings have all of them."""
_WORST_FIRST = (Verdict.BAD, Verdict.UNKNOWN, Verdict.WARN)


@dataclass(slots=True)
class Report:
    """The results so far. Missing ones are unknown, for the reason `why`."""

    machine: Sequence[CheckResult] = ()
    server: Sequence[CheckResult] = ()
    roles: Sequence[CheckResult] = ()
    examination: StoreCheck | None = None
    why: str = "not checked"
    more: dict[str, Sequence[CheckResult]] = field(default_factory=dict)
    """The sections of plug-ins."""

    @property
    def sections(self) -> Mapping[str, Sequence[CheckResult]]:
        """The checks of each section: machine, redis, processes, store, and those of plug-ins."""
        server = self.server or [unknown(name, self.why) for name in NAMES]
        roles = self.roles or [unknown(name, self.why) for name in ROLES]
        store = [self._store_check(group) for group in self._groups]
        return {"machine": self.machine, "redis": server, "processes": roles, "store": store, **self.more}

    @property
    def verdict(self) -> Verdict:
        """The worst result: BAD before UNKNOWN before WARN."""
        verdicts = {checked.verdict for checks in self.sections.values() for checked in checks}
        return next((verdict for verdict in _WORST_FIRST if verdict in verdicts), Verdict.OK)

    @property
    def findings(self) -> Iterator[Finding]:
        """The findings in the store, as far as they were kept."""
        return (finding for group in self._groups for finding in group.findings)

    def drop_repeats(self, section: str, same_checks: Callable[[str], Sequence[str]]) -> None:
        """Leave out those of a plug-in's checks that another check reports as at least as bad."""
        verdicts = {check.name: check.verdict for checks in self.sections.values() for check in checks}
        if kept := [
            check
            for check in self.more.pop(section, ())
            if not any(verdicts.get(name) in (check.verdict, Verdict.BAD) for name in same_checks(check.name))
        ]:
            self.more[section] = kept

    @property
    def _groups(self) -> list[FindingGroup]:
        return (
            list(self.examination.tally.groups.values()) if self.examination else [FindingGroup(rule) for rule in RULES]
        )

    def _store_check(self, group: FindingGroup) -> CheckResult:
        rule = group.rule
        if not group.count:
            finished = self.examination is not None and self.examination.finished
            return (
                CheckResult(rule.name, Verdict.OK, self._ok_summary(group))
                if finished
                else unknown(rule.name, self.why)
            )
        return CheckResult(
            rule.name, group.verdict, _seen(group), "" if group.verdict is Verdict.OK else self._advice(rule)
        )

    def _advice(self, rule: Rule) -> str:
        repairs = self.examination is not None and self.examination.repairs
        repair = f"`dts doctor --repair` {rule.repair}" if rule.repair and not repairs else ""
        return "; ".join(filter(None, (repair, rule.advice)))

    def _ok_summary(self, group: FindingGroup) -> str:
        examination = self.examination
        if examination is None:
            return group.rule.holds
        if group.rule in (HASHES, HISTORIES):
            return f"{group.rule.holds} ({examination.read} of {examination.looked} tasks read)"
        if group.rule is AGENTS:
            return f"{group.rule.holds}: {_some(examination.agents)}"
        return group.rule.holds


def _seen(group: FindingGroup) -> str:
    if group.count == 1:
        (finding,) = group.findings
        return f"{finding.subject}: {finding.done or finding.seen}"
    repaired = f", {group.repaired} repaired" if group.repaired else ""
    return f"{group.count} found{repaired}: {_some([finding.subject for finding in group.findings])}"


def _some(names: Sequence[str]) -> str:
    return ", ".join([*names[:NAMED], *(["…"] if len(names) > NAMED else [])])
