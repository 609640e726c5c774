"""`dts schedule import`, repeated after edits, and how `import`, `apply` and `add` report what they store."""

import json
from pathlib import Path
from typing import Any

import pytest
from click.testing import Result

from common.domain.errors import Unanswered
from common.features.schedules.requests import ApiSchedules
from common.store.leases import Leases
from dts_client.http import Refused
from dts_tools.cli.commands import schedule_storing
from dts_tools.output.exit_codes import ExitCode
from tests.tools.cli.conftest import Dts

pytestmark = pytest.mark.long

CRONTAB = "0 1 * * * /opt/backup --all\n0 2 * * * /opt/backup --small\n0 3 * * * /opt/report\n"
TWO = "schedules:\n  a: {cron: '@daily', task: {content: one}}\n  b: {every: 1h, task: {content: two}}\n"


def imported(dts: Dts, text: str | bytes, *options: str) -> Result:
    return dts("schedule", "import", "-", "--timezone", "UTC", *options, stdin=text)


def answers(result: Result) -> dict[str, str]:
    return dict(line.split("\t")[:2] for line in result.stdout.splitlines())


def stored(dts: Dts) -> dict[str, Any]:
    return {one["scheduleId"]: one for one in json.loads(dts("schedule", "list", "--json").stdout)["schedules"]}


def test_an_edited_line_changes_its_schedule_only_with_replace(dts: Dts) -> None:
    imported(dts, CRONTAB)
    edited = CRONTAB.replace("0 2 * * * /opt/backup --small", "0 2 * * * /opt/backup --tiny")
    refused = imported(dts, edited)
    assert refused.exit_code == ExitCode.USAGE
    assert "line 2 is left out: backup-small exists and differs in task.content" in refused.stderr
    assert "scheduleId: backup-small\n" in imported(dts, edited, "--dry-run").stdout
    assert stored(dts)["backup-small"]["task"]["content"] == "#!/bin/sh\ncd; /opt/backup --small"
    done = imported(dts, edited, "--replace")
    assert done.exit_code == ExitCode.OK
    assert answers(done) == {"backup-all": "unchanged", "backup-small": "changed", "report": "unchanged"}
    assert stored(dts)["backup-small"]["task"]["content"] == "#!/bin/sh\ncd; /opt/backup --tiny"


def test_leftovers_are_named_and_only_prune_deletes_those_of_its_source(dts: Dts) -> None:
    imported(dts, "@daily /opt/unsourced")
    imported(dts, "@daily /opt/other", "--source", "web1")
    imported(dts, CRONTAB, "--source", "db1")
    shorter, prune = CRONTAB.replace("0 3 * * * /opt/report\n", ""), ("--source", "db1", "--prune")
    assert "imported lines: report." in imported(dts, shorter, "--source", "db1", "--replace").stderr
    assert "would be deleted: report" in imported(dts, shorter, *prune, "--dry-run").stderr
    assert imported(dts, shorter, "--prune").exit_code == ExitCode.USAGE
    for unsafe in ("", "# nothing\nA=b\n", "no crontab for ann\n", f"{shorter}0 25 * * * /opt/report\n"):
        assert imported(dts, unsafe, *prune).exit_code == ExitCode.USAGE
    assert "report" in stored(dts)
    assert answers(imported(dts, shorter, *prune))["report"] == "deleted"
    assert list(stored(dts)) == ["backup-all", "backup-small", "other", "unsourced"]


def test_an_empty_or_unclear_crontab_ends_with_2_and_says_why(dts: Dts, tmp_path: Path) -> None:
    assert "no job" in imported(dts, "").stderr
    assert "larger than 1,000,000 bytes" in imported(dts, CRONTAB * 20_000).stderr
    text = "5 1 * * * root /opt/a\n5 2 * * * deploy /opt/b\n"
    unclear = imported(dts, text)
    assert (unclear.exit_code, stored(dts)) == (ExitCode.USAGE, {})
    assert "--system" in unclear.stderr
    (tmp_path / "cron.d").mkdir()
    (tmp_path / "cron.d/jobs").write_text(text)
    assert answers(dts("schedule", "import", str(tmp_path / "cron.d/jobs"))) == {"a": "created", "b": "created"}


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "cp1252"])
def test_a_crontab_may_be_saved_by_windows(dts: Dts, encoding: str) -> None:
    assert imported(dts, "# Büro\r\n0 3 * * * /opt/report\r\n".encode(encoding)).exit_code == ExitCode.OK
    assert stored(dts)["report"]["task"]["content"] == "#!/bin/sh\ncd; /opt/report"


def test_without_a_label_there_is_a_warning_if_agents_are_on_several_machines(dts: Dts) -> None:
    leases, add = Leases(dts.place.redis, dts.place.store.keys), ("schedule", "add", "x", "--every", "1h", "true")
    for agent in ("a1", "a2"):
        leases.take(agent, "boot", 3600, {"host": "db1"})
    assert "warning" not in imported(dts, CRONTAB).stderr + dts(*add).stderr
    leases.take("a3", "boot", 3600, {"host": "web1"})
    for result in (imported(dts, CRONTAB), dts(*add)):
        assert "any one of 2 machines (db1, web1)" in result.stderr
    label = ("--replace", "--label", "dts.agent=a1")
    assert "warning" not in imported(dts, CRONTAB, *label).stderr + dts(*add, *label).stderr
    assert [one["task"]["labels"] for one in stored(dts).values()] == 4 * [{"dts.agent": "a1"}]


def test_a_dry_run_of_apply_shows_the_changes_and_stores_nothing(dts: Dts) -> None:
    dts("schedule", "apply", "-", stdin=TWO + "  c: {every: 1h, task: {content: three}}\n")
    dts("schedule", "pause", "a")
    before = {name: one["revision"] for name, one in stored(dts).items()}
    edited = TWO.replace("1h", "2h").replace("two", "other") + "  d: {every: 1h, task: {content: four}}\n"
    shown = dts("schedule", "apply", "-", "--dry-run", stdin=edited)
    assert shown.stdout == "a\tunchanged\t\nb\twould be changed\tevery, task.content\nd\twould be created\t\n"
    assert "left as they are: c" in shown.stderr
    assert {name: one["revision"] for name, one in stored(dts).items()} == before


def test_two_files_that_disagree_about_a_schedule_are_refused(dts: Dts, tmp_path: Path) -> None:
    (tmp_path / "other.yaml").write_text(TWO.replace("two", "other"))
    refused = dts("schedule", "apply", "-", str(tmp_path / "other.yaml"), stdin=TWO)
    assert (refused.exit_code, stored(dts)) == (ExitCode.USAGE, {})
    assert "both contain b" in refused.stderr


@pytest.mark.parametrize("dts", ["store"], indirect=True)
@pytest.mark.parametrize(("command", "text"), [("apply", TWO), ("import", "@daily /opt/a\n@daily /opt/b\n")])
def test_if_the_server_fails_halfway_the_command_says_what_is_stored(
    dts: Dts, monkeypatch: pytest.MonkeyPatch, command: str, text: str
) -> None:
    put = dts.place.store.put_schedules

    def failing(writes: Any, by: str) -> Any:
        if writes and writes[0].schedule_id == "b":
            raise Unanswered("Redis did not answer")
        return put(writes, by)

    with monkeypatch.context() as outage:
        outage.setattr(schedule_storing, "BATCH", 1)
        outage.setattr(dts.place.store, "put_schedules", failing)
        half = dts("schedule", command, "-", stdin=text)
    assert (half.exit_code, answers(half)) == (ExitCode.UNREACHABLE, {"a": "created"})
    assert "Only 1 of 2 schedules are done; it stopped at b. Sent without an answer, so perhaps done: b." in half.stderr
    assert answers(dts("schedule", command, "-", stdin=text)) == {"a": "unchanged", "b": "created"}


def test_a_long_crontab_is_stored_in_order_and_without_progress_in_a_pipe(dts: Dts) -> None:
    names = [f"job{number}" for number in range(schedule_storing.BATCH + 1)]
    done = imported(dts, "".join(f"0 0 1 1 * /opt/{name}\n" for name in names))
    assert list(answers(done).items()) == [(name, "created") for name in names]
    assert "are done" not in done.stderr
    assert set(stored(dts)) == set(names)


def test_a_refused_schedule_stops_its_batch_and_those_before_it_are_reported(dts: Dts) -> None:
    hidden = "{url: 'https://example.com/hook', headers: {Key: '***'}}"
    text = f"{TWO}  c: {{every: 1h, task: {{content: x}}, notify: {hidden}}}\n  d: {{every: 1h, task: {{content: x}}}}"
    half = dts("schedule", "apply", "-", stdin=text)
    assert (half.exit_code, answers(half)) == (ExitCode.USAGE, {"a": "created", "b": "created"})
    assert "it stopped at c. Not tried: d." in half.stderr
    assert list(stored(dts)) == ["a", "b"]


@pytest.mark.parametrize("dts", ["api"], indirect=True)
def test_a_batch_that_is_too_large_is_sent_one_by_one(dts: Dts, monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(*_: object) -> None:
        raise Refused({"code": "TOO_LARGE"}, 413)

    monkeypatch.setattr(ApiSchedules, "put_schedules", refuse)
    assert list(answers(imported(dts, CRONTAB, "--source", "db1")).values()) == 3 * ["created"]
    imported(dts, "0 3 * * * /opt/report\n", "--source", "db1", "--prune")
    assert list(stored(dts)) == ["report"]


def test_add_refuses_an_invalid_id_and_an_expression_with_seconds(dts: Dts) -> None:
    assert "not a valid schedule id" in dts("schedule", "add", "a b", "--every", "1h", "true").stderr
    assert "write `0 12 * * *`" in dts("schedule", "add", "a", "--cron", "0 0 12 * * ?", "true").stderr
    assert stored(dts) == {}


def test_add_can_be_repeated_with_a_secret_header(dts: Dts) -> None:
    notify = ("--notify", "https://example.com/hook", "--notify-header", "Authorization: Bearer abc")
    results = [dts("schedule", "add", "a", "--every", "1h30m", "--timeout", "5m", *notify, "true") for _ in range(2)]
    assert [answers(result) for result in results] == [{"a": "created"}, {"a": "unchanged"}]


@pytest.mark.parametrize(("slots", "runs"), [(1, 1), (2, 1), (4, 2), (9, 4)])
def test_a_new_line_may_use_half_the_slots_of_its_machine(dts: Dts, slots: int, runs: int) -> None:
    for agent, count in (("db1", slots), ("small", 1)):
        Leases(dts.place.redis, dts.place.store.keys).take(agent, "boot", 600, {"slots": count})
    notes = imported(dts, "* * * * * /opt/sync", "--label", "dts.agent=db1").stderr
    assert stored(dts)["sync"]["task"]["limits"] == {"dts.schedule.sync": runs}
    assert f"a limit of {runs} run" in notes
    assert ("stops the others" in notes) == (slots == 1)


def test_a_stored_line_gets_another_limit_only_on_request(dts: Dts) -> None:
    name = "n" * 63
    line = f"# dts-id: {name}\n* * * * * /opt/sync"
    for runs in (0, 3):
        imported(dts, line, "--replace", "--max-runs", str(runs))
        again = imported(dts, line, "--replace")
        assert (answers(again), "Each new line has a limit" in again.stderr) == ({name: "unchanged"}, False)
        assert sum(stored(dts)[name]["task"].get("limits", {}).values()) == runs
