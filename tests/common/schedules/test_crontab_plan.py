"""Which stored schedule belongs to which line of a crontab."""

from typing import Any

import pytest

from dts_tools.crontab.parsing import parse_crontab
from dts_tools.crontab.plan import ImportOptions, ImportPlan, plan_import

ALL, SMALL, REPORT = "0 1 * * * /opt/backup --all", "0 2 * * * /opt/backup --small", "0 3 * * * /opt/report"


class Store:
    """Schedules by id, which imports change."""

    def __init__(self) -> None:
        self.schedules: dict[str, dict[str, Any]] = {}

    def plan(self, *lines: str, system: bool = False, **options: Any) -> ImportPlan:
        entries = parse_crontab("\n".join(lines), "UTC", system=system)
        stored = [{"scheduleId": name, **fields} for name, fields in sorted(self.schedules.items())]
        return plan_import(entries, stored, ImportOptions(**options))

    def imports(self, *lines: str, **options: Any) -> list[str]:
        plan = self.plan(*lines, **options)
        for name in plan.leftovers if plan.prune else ():
            del self.schedules[name]
        stored = (step for step in plan.steps if step.action in ("create", "change"))
        self.schedules |= {step.schedule_id: step.schedule.document() for step in stored}
        return [f"{step.action} {step.schedule_id}" for step in plan.steps]

    def has_from_0_2_0(self, schedule_id: str, cron: str, content: str | list[str]) -> None:
        fields = {"cron": cron, "overlap": "allow", "catchUp": "none"}
        self.schedules[schedule_id] = fields | {"task": {"content": content, "timeout": 2_592_000}}


@pytest.fixture
def store() -> Store:
    return Store()


@pytest.mark.parametrize("source", ["", "db1"])
@pytest.mark.parametrize(
    "edited",
    [
        "30 4 * * 1 /opt/backup --small",
        "0 2 * * * /opt/backup --tiny",
        "0 2 * * * flock -n /run/lock/x /opt/backup --small",
        "5 5 * * * /opt/backup --small >> log 2>&1",
        "0 2 * * * /usr/bin/backup --small",
    ],
)
def test_an_edited_line_keeps_its_schedule_from_then_on(store: Store, edited: str, source: str) -> None:
    store.imports(ALL, SMALL, REPORT, source=source)
    changed = store.imports(REPORT, edited, ALL, source=source, replace=True)
    assert changed == ["keep report", "change backup-small", "keep backup-all"]
    assert store.imports(ALL, edited, REPORT, source=source) == ["keep backup-all", "keep backup-small", "keep report"]


def test_ids_stay_when_lines_of_the_same_program_come_and_go(store: Store) -> None:
    assert store.imports(ALL) == ["create backup"]
    assert store.imports(SMALL, ALL) == ["create backup-small", "keep backup"]
    assert store.imports(SMALL) == ["keep backup-small"]
    assert store.plan(SMALL).unsourced == ["backup"]


def test_the_only_line_of_a_program_may_change_its_time_and_arguments_at_once(store: Store) -> None:
    store.imports(ALL)
    assert store.imports(SMALL) == ["differs backup"]
    assert store.imports(SMALL, replace=True) == ["change backup"]


def test_equal_lines_are_told_apart_by_their_settings(store: Store) -> None:
    lines = ["REGION=eu", REPORT, "REGION=us", REPORT]
    store.imports(*lines)
    assert store.imports("A=b", *lines[2:], *lines[:2], replace=True) == ["change report-0300-2", "change report-0300"]


def test_the_ids_of_version_0_2_0_are_kept_also_after_an_edit(store: Store) -> None:
    store.has_from_0_2_0("backup-6d1f0a", "0 1 * * *", "#!/bin/sh\ncd; /opt/backup --all")
    store.has_from_0_2_0("backup-09be72", "0 2 * * *", "#!/bin/sh\ncd; /opt/backup --small")
    assert store.imports(ALL, SMALL) == ["keep backup-6d1f0a", "keep backup-09be72"]
    later = [line.replace("0", "30", 1) for line in (ALL, SMALL)]
    assert store.imports(*later, replace=True) == ["change backup-6d1f0a", "change backup-09be72"]
    assert store.imports(*later, source="db1") == ["change backup-6d1f0a", "change backup-09be72"]
    assert store.plan(later[0], source="db1").leftovers == ["backup-09be72"]


def test_a_source_can_be_named_together_with_an_edit(store: Store) -> None:
    store.imports(ALL, REPORT)
    lines = (ALL, "0 4 * * * /opt/report")
    assert store.imports(*lines, source="db1") == ["keep backup", "differs report"]
    assert store.imports(*lines, source="db1", replace=True) == ["change backup", "change report"]


def test_lines_that_version_0_2_0_misread_are_corrected_in_place(store: Store) -> None:
    store.has_from_0_2_0("root", "5 1 * * *", "#!/bin/sh\ncd; root /opt/a")
    store.has_from_0_2_0("deploy", "5 2 * * *", "#!/bin/sh\ncd; deploy /opt/b")
    store.has_from_0_2_0("hello", "0 3 * * *", "#!/bin/sh\ncd; -s hello ops@example.com")
    lines = ("5 1 * * * root /opt/a", "5 2 * * * deploy /opt/b")
    assert store.imports(*lines, system=True, replace=True) == ["change root", "change deploy"]
    assert store.imports(*lines, system=True) == ["keep root", "keep deploy"]
    assert store.imports("0 3 * * * mail -s hello ops@example.com", replace=True) == ["change hello"]


def test_an_unchanged_crontab_with_a_shell_is_not_refused_after_the_upgrade(store: Store) -> None:
    store.has_from_0_2_0("report", "0 3 * * *", ["/bin/bash", "-c", "cd; /opt/report"])
    (step,) = store.plan("SHELL=/bin/bash", REPORT).steps
    assert step.action == "keep"
    assert "--replace adds it" in step.message


@pytest.mark.parametrize("line", ["7 7 * * * /opt/backup --tiny", "0 2 * * * /opt/archive"])
def test_a_line_that_may_be_new_or_edited_is_refused_until_a_comment_says_which(store: Store, line: str) -> None:
    store.imports(ALL, SMALL)
    step = store.plan(ALL, line, replace=True).steps[1]
    assert step.action == "refuse"
    assert "`# dts-id: backup-small`" in step.message
    assert store.plan(ALL, "# dts-id: new", line).steps[1].action == "create"
    assert store.imports(ALL, "# dts-id: backup-small", line, replace=True)[1] == "change backup-small"


def test_prune_settles_such_a_line_unless_the_old_schedule_is_paused(store: Store) -> None:
    store.imports(ALL, SMALL, source="db1")
    lines, options = (ALL, "0 2 * * * /opt/archive"), {"source": "db1", "prune": True}
    store.schedules["backup-small"]["paused"] = True
    assert store.imports(*lines, **options)[1] == "refuse archive"
    del store.schedules["backup-small"]["paused"]
    store.imports(*lines, **options)
    assert list(store.schedules) == ["backup-all", "archive"]


def test_a_new_id_in_a_comment_does_not_double_a_job(store: Store) -> None:
    store.imports(REPORT)
    assert store.imports("# dts-id: daily", REPORT, replace=True) == ["refuse daily"]


@pytest.mark.parametrize(
    ("first", "second"),
    [
        ({"source": "db1"}, {"source": "db2"}),
        ({"source": "db1"}, {}),
        ({"labels": {"host": "db1"}}, {"labels": {"host": "db2"}}),
        ({"prefix": "db1-"}, {}),
    ],
)
def test_the_schedule_of_another_crontab_is_neither_changed_nor_doubled_without_a_prefix(
    store: Store, first: dict[str, Any], second: dict[str, Any]
) -> None:
    store.imports(REPORT, **first)
    assert store.imports(REPORT, replace=True, **second) == ["refuse report"]
    assert store.imports(REPORT, prefix="db2-", **second) == ["create db2-report"]


@pytest.mark.parametrize("option", ["source", "prefix"])
def test_a_forgotten_option_does_not_double_an_edited_line(store: Store, option: str) -> None:
    store.imports(ALL, SMALL, **{option: "db1-"})
    (step,) = store.plan("5 5 * * * /opt/backup --small", replace=True).steps
    assert step.action == "refuse"
    assert f"--{option}" in step.message


def test_another_crontab_may_have_other_jobs_at_the_same_times(store: Store) -> None:
    store.imports(REPORT, "* * * * * curl a", "*/5 * * * * curl b")
    assert store.imports("0 3 * * * /opt/clean", "* * * * * curl c", replace=True) == ["create clean", "refuse curl"]


RENEW = "sleep 60 && certbot renew"


@pytest.mark.parametrize("old", ["sleep", "sleep-certbot"])
def test_an_id_of_an_earlier_version_stays(store: Store, old: str) -> None:
    store.has_from_0_2_0(old, "0 3 * * *", f"#!/bin/sh\ncd; {RENEW}")
    assert store.imports(f"0 3 * * * {RENEW}") == [f"keep {old}"]
    assert store.imports(f"5 4 * * * {RENEW} -q", replace=True, labels={"host": "a"}) == [f"change {old}"]
    assert store.imports(f"5 4 * * * {RENEW} -q", replace=True, labels={"host": "b"}) == [f"refuse {old}"]


@pytest.mark.parametrize("other", ["web1-sleep", "web1-certbot"])
def test_a_forgotten_prefix_is_noticed_with_old_and_new_ids(store: Store, other: str) -> None:
    store.has_from_0_2_0(other, "0 3 * * *", f"#!/bin/sh\ncd; {RENEW}")
    assert store.imports(f"0 3 * * * {RENEW}") == ["refuse certbot"]
    assert store.imports(f"0 3 * * * {RENEW}", prefix="web1-") == [f"keep {other}"]
