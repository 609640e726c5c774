"""`dts calendar`, the manual and the example, with a real server."""

import json
import re
import shlex
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from dts_tools.lab.until import until
from tests.stage5.agents.joined.servers import Site
from tests.stage5.automation.calendars.test_ics import ics
from tests.stage5.processes import open_shell
from tests.support.doc_pages import ROOT
from tests.support.doc_shell import commands_in

pytestmark = pytest.mark.long

LAST_OF_DECEMBER = "--timezone Europe/Berlin --calendar office --workday -1 --after 2027-12-01T00:00Z"
MANUAL = (ROOT / "docs" / "calendars.md").read_text()


def dts(site: Site, line: str, code: int = 0) -> str:
    return site.server.succeeds(*shlex.split(line.removeprefix("dts ")), code=code)


def test_a_schedule_begins_to_fire_when_today_becomes_a_working_day(site: Site) -> None:
    today = datetime.now(UTC).date()
    days = f"{today - timedelta(days=1)}/{today + timedelta(days=2)}"
    dts(site, f"calendar set mine --holiday {days}=Closed")
    with site.client() as client:
        for name, calendar in (("follows", "mine"), ("always", None)):
            client.apply_schedule(name, every="1s", overlap="allow", calendar=calendar, task={"content": "true"})

        def fired(name: str) -> int:
            return int((client.schedule(name) or {})["fired"])

        until(lambda: fired("always") > 1, 60)
        assert (fired("follows"), "holiday: Closed" in dts(site, "schedule show follows")) == (0, True)
        dts(site, f"calendar set mine --workday {days}")
        until(lambda: fired("follows"), 60)
        assert "these schedules use it: follows" in dts(site, "calendar delete mine", 4)
        dts(site, "schedule delete follows always")
    assert dts(site, "calendar delete mine") == "mine\tdeleted\n"
    assert "there is no calendar 'mine'" in dts(site, "calendar show mine", 3)


def test_the_commands_of_the_manual_work_as_typed(site: Site, tmp_path: Path) -> None:
    *_, shown = (dts(site, line) for line in re.findall(r"```sh\n(.*?)```", MANUAL, re.DOTALL)[0].splitlines())
    assert "2027-05-20\tTHU\tholiday\tCompany day\n" in shown
    assert "cn\tunchanged" in dts(site, "calendar import cn --country CN")
    assert "cn\tchanged" in dts(site, "calendar import cn --country CN --replace")

    site.dts("apply", ROOT / "examples" / "payroll.yaml", "--source", "examples").check_returncode()
    assert "2027-12-23T15:00:00Z" in dts(site, "schedule next '0 16 * * *' " + LAST_OF_DECEMBER)
    assert "comes from examples" in dts(site, "calendar set office --holiday 2027-03-01", 4)
    with open_shell(tmp_path, site.server.env | {"COLUMNS": "200"}) as shell:
        (typed,) = commands_in(MANUAL)
        assert typed.fits(seen := shell.run(typed.command)), seen
        picture = shell.run("dts calendar get office --month 2027-12")
    assert re.search(r"13  14  15  16  17  18\+ 19\.\s+20  21  22  23  24\* 25\*", picture), picture


def test_an_ics_file_is_imported_as_apply_advises_and_moves_a_run(site: Site, tmp_path: Path) -> None:
    file, year = tmp_path / "days.ics", datetime.now(UTC).year + 1
    file.write_text(ics(f"SUMMARY:Closed DTSTART:{year}0315 DTEND:{year}0318"))
    assert "`dts calendar import NAME --file FILE`" in dts(site, f"apply {file} --source days", 2)
    assert "can't be used with --file" in dts(site, f"calendar import shop --file {file} --category bank", 2)
    assert "The file has: 'Closed'" in dts(site, f"calendar import shop --file {file}", 2)
    command = f"calendar import shop --file {file} --days-off closed"
    assert "shop\tcreated" in dts(site, f"{command} --weekend ''")
    assert "shop\tunchanged" in dts(site, command)
    file.write_text(ics(f"SUMMARY:Closed DTSTART:{year}0314T150000Z DTEND:{year}0317T150000Z"))
    assert "shop\tunchanged" in dts(site, f"{command} --timezone Asia/Tokyo --replace")
    rule = "'0 9 15 3 *' --calendar shop --on-day-off next"
    assert f"{year}-03-18T09:00:00Z" in dts(site, f"schedule next {rule}")
    dts(site, f"schedule add rent --cron {rule} true")
    shown = dts(site, "schedule show rent")
    assert "or the next working day of shop" in shown
    assert f"holiday: Closed; moved to {year}-03-18" in shown
    dts(site, "schedule delete rent")


def test_a_printed_calendar_can_be_applied(site: Site, tmp_path: Path) -> None:
    file = tmp_path / "by.yaml"
    file.write_text(site.dts("calendar", "import", "by", "--country=DE", "--subdivision=BY", "--dry-run").stdout)
    dts(site, f"apply {file} --source ops")
    assert site.dts("calendar", "show", "by", "--yaml").stdout == file.read_text()
    listed = json.loads(site.dts("calendar", "list", "--json").stdout)["calendars"]
    assert [one["source"] for one in listed if one["calendarId"] == "by"] == ["ops"]
