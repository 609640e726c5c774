"""`dts schedule`, on a store and by an API."""

import json

import pytest

from dts_tools.lab.until import until
from dts_tools.output.exit_codes import ExitCode
from tests.stage5.projects import add_projects
from tests.tools.cli.conftest import Dts

FILE = """
scheduleId: nightly
cron: 30 2 * * *
timezone: Europe/Berlin
task: {content: backup}
---
scheduleId: often
every: 15m
task: {content: poll}
"""


def test_next_needs_no_server_and_agrees_with_the_scheduler(dts: Dts) -> None:
    result = dts(
        *("schedule", "next", "30 2 * * *", "--timezone", "Europe/Berlin"),
        *("--after", "2027-03-27T12:00Z", "--count", "2", "--json"),
    )
    assert result.stdout == '["2027-03-28T01:00:00Z", "2027-03-29T00:30:00Z"]\n'
    plain = dts("schedule", "next", "--every", "7h", "--after", "2027-01-01T00:00Z", "--count", "1")
    assert plain.stdout == "2027-01-01T04:00:00Z\t2027-01-01T04:00:00+00:00\n"


@pytest.mark.parametrize(
    ("words", "hint"),
    [(["H 2 * * *"], "jitter"), (["0 0 30 2 *"], "no month"), (["--every", "x"], "15m"), ([], "cron")],
)
def test_an_invalid_expression_ends_with_2_and_a_hint(dts: Dts, words: list[str], hint: str) -> None:
    refused = dts("schedule", "next", *words)
    assert (refused.exit_code, refused.stdout) == (ExitCode.USAGE, "")
    assert hint in refused.stderr


def test_files_can_be_applied_repeatedly(dts: Dts) -> None:
    assert [line.split("\t")[:2] for line in dts("schedule", "apply", "-", stdin=FILE).stdout.splitlines()] == [
        ["nightly", "created"],
        ["often", "created"],
    ]
    again = dts("schedule", "apply", "-", stdin=FILE.replace("15m", "5m")).stdout
    assert [line.split("\t")[1] for line in again.splitlines()] == ["unchanged", "changed"]
    assert [line.split("\t")[0] for line in dts("schedule", "list").stdout.splitlines()] == ["nightly", "often"]
    kept = dts("schedule", "list", "--json").stdout
    assert dts("schedule", "apply", "-", stdin=kept).stdout.count("unchanged") == 2


def test_if_a_file_has_an_error_nothing_is_applied(dts: Dts) -> None:
    refused = dts("schedule", "apply", "-", stdin=FILE.replace("15m", "often"))
    assert refused.exit_code == ExitCode.USAGE
    assert "often: every" in refused.stderr
    assert dts("schedule", "list").stdout == ""


def test_a_schedule_is_shown_paused_run_backfilled_and_deleted(dts: Dts) -> None:
    dts("schedule", "apply", "-", stdin=FILE)
    assert json.loads(dts("schedule", "show", "nightly", "--json").stdout)["words"] == "At 02:30 every day"
    assert "until it is resumed" in (dts("schedule", "pause", "nightly"), dts("schedule", "show", "nightly"))[1].stdout
    assert "Next time: 20" in dts("schedule", "resume", "nightly").stderr
    run = dts("schedule", "run", "nightly")
    assert dts("get", run.stdout.strip(), "--json").exit_code == ExitCode.OK
    span = ("--from", "2026-11-01T00:00Z", "--until", "2026-11-02T12:00Z")
    assert dts("schedule", "backfill", "nightly", *span).stdout.split() == [
        "nightly.20261101T013000Z",
        "nightly.20261102T013000Z",
    ]
    assert dts("schedule", "delete", "nightly", "none").exit_code == ExitCode.NOT_FOUND
    assert dts("schedule", "show", "nightly").exit_code == ExitCode.NOT_FOUND


def test_a_reversed_period_is_refused(dts: Dts) -> None:
    dts("schedule", "apply", "-", stdin=FILE)
    refused = dts("schedule", "backfill", "nightly", "--from", "2026-11-02T00:00Z", "--until", "2026-11-01T00:00Z")
    assert refused.exit_code == ExitCode.USAGE
    assert "swap them" in refused.stderr


@pytest.mark.parametrize("command", ["list", "audit"])
def test_other_commands_warn_of_a_reversed_period(dts: Dts, command: str) -> None:
    listed = dts(command, "--since", "1h", "--until", "2d")
    assert listed.exit_code == ExitCode.OK
    assert "swap them" in listed.stderr


def test_a_pause_warns_of_an_empty_end(dts: Dts) -> None:
    dts("schedule", "apply", "-", stdin=FILE)
    assert "--until is empty" in dts("schedule", "pause", "nightly", "--until", "").stderr
    assert json.loads(dts("schedule", "show", "nightly", "--json").stdout)["paused"] is True


def test_a_backfill_of_the_future_says_so(dts: Dts) -> None:
    dts("schedule", "apply", "-", stdin=FILE)
    future = ("--from", "2099-01-01T00:00Z", "--until", "2099-01-02T00:00Z")
    assert "in the future" in dts("schedule", "backfill", "nightly", *future).stderr


@pytest.mark.parametrize("until", ["2020-01-01T00:00Z", "Jan 7 2099"])
def test_a_pause_needs_a_time_in_the_future(dts: Dts, until: str) -> None:
    dts("schedule", "apply", "-", stdin=FILE)
    assert "paused until 2099-01-01" in dts("schedule", "pause", "nightly", "--until", "2099-01-01T00:00Z").stderr
    refused = dts("schedule", "pause", "nightly", "--until", until)
    assert refused.exit_code == ExitCode.USAGE
    assert "Invalid value for --until" in refused.stderr
    assert json.loads(dts("schedule", "show", "nightly", "--json").stdout)["paused"].startswith("2099")


def test_people_see_many_waiting_runs_as_a_count(dts: Dts, monkeypatch: pytest.MonkeyPatch) -> None:
    dts("schedule", "apply", "-", stdin=FILE)
    dts("schedule", "backfill", "often", "--from", "2026-11-01T00:00Z", "--until", "2026-11-01T05:00Z")
    assert "often.20261101T030000Z" in dts("schedule", "show", "often").stdout
    monkeypatch.setattr("dts_tools.cli.views.schedule.on_terminal", lambda: True)
    assert "20 runs, from often.20261101T001500Z to often.20261101T050000Z" in dts("schedule", "show", "often").stdout


def test_a_crontab_is_converted_once(dts: Dts) -> None:
    crontab = "MAILTO=me\n5 4 * * * /opt/backup\n@reboot start\n"
    first = dts("schedule", "import", "-", "--timezone", "Europe/Berlin", stdin=crontab)
    assert first.stdout.startswith("backup\tcreated\t")
    assert first.exit_code == ExitCode.USAGE
    assert "line 3 is left out" in first.stderr
    assert dts("schedule", "import", "-", "--timezone", "Europe/Berlin", stdin=crontab).stdout.count("unchanged") == 1
    other = dts("schedule", "import", "-", "--timezone", "UTC", stdin="5 4 * * * /opt/backup")
    assert "unchanged: this id exists" in other.stdout
    printed = dts("schedule", "import", "-", "--dry-run", "--prefix", "old-", stdin="5 4 * * * /opt/backup").stdout
    assert printed.startswith("scheduleId: old-backup\n")


def test_a_schedule_is_created_in_one_line_and_not_replaced_by_accident(dts: Dts) -> None:
    line = ("schedule", "add", "nightly", "--cron", "30 2 * * *", "--timezone", "Europe/Berlin", "--retries", "2")
    assert dts(*line, "backup $HOME").stdout.startswith("nightly\tcreated\t")
    assert dts(*line, "backup $HOME").stdout.startswith("nightly\tunchanged\t")
    refused = dts(*line, "other")
    assert (refused.exit_code, refused.stdout) == (ExitCode.REFUSED, "")
    assert "--replace" in refused.stderr
    assert dts(*line, "--replace", "other").stdout.startswith("nightly\tchanged\t")
    (stored,) = json.loads(dts("schedule", "list", "--json").stdout)["schedules"]
    assert (stored["task"]["content"], stored["task"]["retries"]) == ("other", 2)


def test_a_line_with_late_after_needs_stage_5(dts: Dts) -> None:
    assert (
        "`lateAfter` needs stage 5" in dts("schedule", "add", "s", "--every", "1h", "--late-after", "5m", "true").stderr
    )


def test_a_line_passes_submits_on(dts: Dts) -> None:
    assert "`submits` needs stage 5" in dts("schedule", "add", "s", "--every", "1h", "--submits", "true").stderr


def test_a_line_without_a_time_says_what_to_give(dts: Dts) -> None:
    refused = dts("schedule", "add", "nightly", "backup")
    assert refused.exit_code == ExitCode.USAGE
    assert "cron" in refused.stderr


def test_the_list_ends_with_the_last_result_and_the_command(dts: Dts) -> None:
    dts("schedule", "apply", "-", stdin='{scheduleId: backup, cron: "@daily", task: {content: [restic, "my files"]}}')
    assert dts("schedule", "list").stdout.split("\t")[-2:] == ["-", "restic 'my files'\n"]
    dts("cancel", dts("schedule", "run", "backup").stdout.strip())
    assert dts("schedule", "list").stdout.split("\t")[-2] == "CANCELLED"


def test_a_run_that_waits_for_a_quota_and_a_refused_retry_name_the_quota(dts: Dts) -> None:
    dts("schedule", "apply", "-", stdin=FILE)
    dts("cancel", old := dts("submit", "true").stdout.strip())
    dts("submit", "true")
    add_projects(dts.place.store, "default", maxWaiting=1)
    assert "maxWaiting: 1" in dts("schedule", "run", "nightly").stderr
    refused = dts("retry", old)
    assert (refused.exit_code, "maxWaiting: 1" in refused.stderr) == (ExitCode.REFUSED, True)


def test_replacing_shows_the_fields_that_are_dropped_but_no_password(dts: Dts) -> None:
    options = ("--timezone", "Europe/Berlin", "--label", "role=db", "-e", "DB_PASSWORD=hunter2hunter2")
    dts("schedule", "add", "x", "--cron", "0 2 * * *", *options, "backup")
    line = ("schedule", "add", "x", "--replace", "--cron", "0 3 * * *", "backup")
    assert {text.strip() for text in dts(*line).stderr.splitlines()} >= {
        '- cron: ["0 2 * * *"]',
        '+ cron: ["0 3 * * *"]',
        "- timezone: Europe/Berlin",
        "- task.labels.role: db",
        "- task.env.DB_PASSWORD: ***",
    }
    assert "~ schedule" not in dts(*line).stderr


def backfilled(dts: Dts) -> list[str]:
    """Return the ids of a run that is created, and of one that waits for it."""
    span = ("--from", "2026-11-01T00:00Z", "--until", "2026-11-02T12:00Z")
    return dts("schedule", "backfill", "nightly", *span).stdout.split()


@pytest.mark.parametrize("verb", ["pause", "remove"])
def test_stopping_a_schedule_names_the_runs_that_go_on_or_are_dropped(dts: Dts, verb: str) -> None:
    dts("schedule", "apply", "-", stdin=FILE)
    first, second = backfilled(dts)
    notes = dts("schedule", verb, "nightly").stderr
    assert f"`dts cancel {first}`" in notes
    assert f"1 in all, from {second} on" in notes
    assert dts("cancel", first).exit_code == ExitCode.OK
    assert "warning" not in dts("schedule", verb, "often").stderr


@pytest.mark.parametrize("state", ["pause", "resume"])
def test_cancel_names_the_commands_that_drop_a_waiting_run(dts: Dts, state: str) -> None:
    dts("schedule", "apply", "-", stdin=FILE)
    dts("schedule", state, "nightly")
    for command in dts("cancel", backfilled(dts)[1]).stderr.split("`")[1].split("&&"):
        dts(*command.split()[1:])
    found = json.loads(dts("schedule", "get", "nightly", "--json").stdout)
    assert (found["waiting"], found["paused"]) == ([], state == "pause")


def test_a_second_run_in_one_second_is_reported_as_the_same(dts: Dts) -> None:
    dts("schedule", "apply", "-", stdin="{scheduleId: x, every: 1d, overlap: allow, task: {content: poll}}")
    ids: list[str] = []

    def repeats() -> bool:
        run = dts("schedule", "run", "x")
        assert ("same second" in run.stderr) == (run.stdout in ids)
        ids.append(run.stdout)
        return "same second" in run.stderr

    until(repeats, within=60)
