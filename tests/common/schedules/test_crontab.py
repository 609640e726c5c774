"""Crontabs: each line is converted to a schedule, or causes a message."""

import subprocess
from pathlib import Path, PurePath

import pytest

from common.domain.errors import InvalidSchedule
from common.features.schedules.summary import command_of
from dts_tools.crontab.parsing import CrontabEntry, parse_crontab
from dts_tools.crontab.users import system_by_place

CRONTAB = """\
# m h dom mon dow command
SHELL=/bin/bash
PATH="/usr/local/bin:/usr/bin:/bin"
MAILTO=ops
30 2 * * * /usr/local/bin/backup --all
*/5 * * * * cd /srv/app && ./bin/worker poll
@daily /usr/local/bin/backup --small
CRON_TZ=Asia/Tokyo
0 9 * * MON report
@reboot start
0 0 30 2 * never
5 4 * * *
"""


def by_id(text: str, **more: bool) -> dict[str, CrontabEntry]:
    return {entry.schedule_id: entry for entry in parse_crontab(text, "Europe/Berlin", **more) if entry.schedule}


def test_each_line_becomes_a_schedule_or_a_message() -> None:
    found = parse_crontab(CRONTAB, "Europe/Berlin")
    assert [entry.line for entry in found if entry.schedule] == [5, 6, 7, 9]
    left = {entry.line: entry.message for entry in found if entry.runs and not entry.schedule}
    assert "dts submit" in left[10]
    assert "no month" in left[11]
    assert "no command" in left[12]
    (mail,) = (entry for entry in found if not entry.runs)
    assert mail.line == 4
    assert "notify: {url: 'mailto:ops@example.com'}" in mail.message


def test_ids_are_names_of_programs_and_do_not_depend_on_the_line() -> None:
    found = by_id(CRONTAB)
    assert list(found) == ["backup-all", "worker", "backup-small", "report"]
    assert set(found) == set(by_id("\n".join(["PATH=/usr/local/bin:/usr/bin:/bin", *CRONTAB.splitlines()])))


def test_it_runs_like_in_cron() -> None:
    worker, report = by_id(CRONTAB)["worker"].schedule, by_id(CRONTAB)["report"].schedule
    assert worker
    assert report
    assert (worker.timezone, report.timezone) == ("Europe/Berlin", "Asia/Tokyo")
    assert (worker.overlap, worker.catch_up) == ("allow", "none")
    assert worker.task.content == ["/bin/bash", "-c", "cd; cd /srv/app && ./bin/worker poll"]
    assert worker.task.env == {"PATH": "/usr/local/bin:/usr/bin:/bin", "SHELL": "/bin/bash"}


def test_blanks_after_a_command_do_not_matter_unless_they_are_escaped() -> None:
    found = by_id("@daily /opt/one --all \t\n@daily /opt/two \\ \t\n")
    assert [one.schedule and one.schedule.task.content for one in found.values()] == [
        "#!/bin/sh\ncd; /opt/one --all",
        "#!/bin/sh\ncd; /opt/two \\ ",
    ]


@pytest.mark.parametrize(
    ("command", "printed"),
    [
        ("pwd", "{home}\n"),
        (r"date -u -d @0 +\%F", "1970-01-01\n"),
        ("cat%one%two", "one\ntwo\n"),
        (r"sort; echo done%b%a \% c", "a % c\nb\ndone\n"),
        ("cat%it's $HOME", "it's $HOME\n"),
        ("cat%one%", "one\n"),
        ("cat%", ""),
        ("cat%DTS_INPUT%echo run", "DTS_INPUT\necho run\n"),
        (r"printf '\%s' a\\%input", "a\\"),
    ],
)
def test_percent_signs_have_the_same_meaning_as_in_cron(command: str, printed: str, tmp_path: Path) -> None:
    ((_, entry),) = by_id(f"* * * * * {command}").items()
    assert entry.schedule
    content = entry.schedule.task.content
    assert isinstance(content, str)
    completed = subprocess.run(
        ["sh", "-c", content], env={"HOME": str(tmp_path)}, input="", capture_output=True, text=True, check=True
    )
    assert completed.stdout == printed.format(home=tmp_path)


def test_the_user_in_a_system_crontab_is_not_part_of_the_command() -> None:
    line = "30 3 * * 0 root test -e /run/x || /sbin/scrub -A"
    ((name, entry),) = by_id(line).items()
    assert name == "scrub"
    assert "as root" in entry.message
    assert by_id(line, system=False).keys() == {"root"}


def content_of(entry: CrontabEntry) -> object:
    return entry.schedule and entry.schedule.document()["task"]["content"]


@pytest.mark.parametrize(
    "text",
    [
        "5 1 * * * root /opt/a\n5 2 * * * deploy /opt/b",
        "5 1 * * * backup /srv",
        "5 1 * * * mail ops@example.com",
        "5 1 * * * root /opt/a\n5 2 * * * /opt/b",
    ],
)
def test_a_word_that_may_be_a_user_or_a_program_is_not_guessed_at(text: str) -> None:
    with pytest.raises(InvalidSchedule, match=r"line \d: .* --system .* --user"):
        parse_crontab(text, "UTC")


@pytest.mark.parametrize(
    "commands",
    [["mail -s hello ops@example.com"], ["sync"], ["cd /srv && make", "php artisan"], ["backup /srv", "/opt/b"]],
)
def test_commands_stay_whole_if_a_line_cannot_have_a_user(commands: list[str]) -> None:
    found = parse_crontab("\n".join(f"0 3 * * * {command}" for command in commands), "UTC")
    assert [content_of(entry) for entry in found] == [f"#!/bin/sh\ncd; {command}" for command in commands]


def test_in_a_system_crontab_any_name_is_a_user_but_a_path_is_not() -> None:
    found = parse_crontab("5 2 * * * deploy /opt/b\n5 2 * * * sun -n /opt/c\n@daily /opt/d all", "UTC", system=True)
    assert [content_of(entry) for entry in found] == ["#!/bin/sh\ncd; /opt/b", "#!/bin/sh\ncd; /opt/c", None]
    assert "needs a user" in found[2].message


def test_the_place_of_a_file_says_whether_it_has_users() -> None:
    places = {
        True: ["/etc/crontab", "/etc/cron.d/php", "/backup/db1/etc/crontab"],
        False: ["/var/spool/cron/crontabs/ann", "/var/spool/cron/root", "/etc/crontabs/root"],
        None: ["/home/ann/crontab", "/etc/cron.daily/x"],
    }
    for system, paths in places.items():
        assert {system_by_place(PurePath(path)) for path in paths} == {system}


@pytest.mark.parametrize(
    ("line", "reason"),
    [
        ("*/10 * * * * * * /opt/poll", "7 fields"),
        ("0 0 12 * * ? /opt/noon", "write `0 12 * * *`"),
        ("0 0 12 * * MON-FRI /opt/noon", "6 fields"),
        ("0 12 * * ? 2027 /opt/noon", "6 fields"),
        ("0 9 * * MON, FRI /opt/a", "blanks within a field"),
        ("0 9 * * 1 - 5 /opt/a", "7 fields"),
        ("30 2 * * /opt/a --all", "only 4 time fields"),
        ("@daily 0 3 * * * /opt/a", "remove what follows"),
        ("@every 5m /opt/a", "every: 5m"),
        ("0 3 * * * -q /opt/a", "only option is -n"),
        ("0 3 * * * tar czf $(date +%F).tgz /srv", r"Write \%"),
        ('0 3 * * * echo "50% done"', r"Write \%"),
        ("0 3 * * * rm -rf /srv/tmp \\", "does not continue lines"),
        ("0 3 * * * /opt/a0 4 * * * /opt/b", "its own line"),
        ("no crontab for ann", "neither a job"),
        ("0 3 * * * echo caf\udce9", "not UTF-8"),
        ("# dts-id: two words\n0 3 * * * /opt/a", "not a valid schedule id"),
    ],
)
def test_a_line_that_would_do_something_else_is_left_out(line: str, reason: str) -> None:
    (entry,) = parse_crontab(line, "UTC")
    assert (entry.runs, entry.schedule) == (True, None)
    assert reason in entry.message


@pytest.mark.parametrize(
    ("command", "note"),
    [
        ("(sleep 1; echo done > f) &", "background"),
        ("/opt/a &> /dev/null", "> FILE 2>&1"),
        (r'[ "$(date +\%u)" = 3 ] && report', "if CONDITION"),
        ("cd /srv && test -f ready && ./load", "if CONDITION"),
        ("mountpoint -q /mnt && backup", "if CONDITION"),
        ("test -x /opt/a && /opt/a || true", ""),
        ("if [ -f a ] && [ -f b ]; then load; fi", ""),
        ("ssh app1 tmux new -d ./serve", ""),
        ("date +%F > f", r"write \%"),
        (r"grep 'a\\.b' f", "Debian"),
        ("/opt/a \u2013all", "typographic"),
        ("/opt/a & /opt/b & wait", ""),
        ("/opt/a && curl 'http://a/?b&c' > f 2>&1 # this & that", ""),
        (r"date +\%F", ""),
    ],
)
def test_a_command_that_may_surprise_gets_a_note(command: str, note: str) -> None:
    (entry,) = parse_crontab(f"0 3 * * * {command}", "UTC", system=False)
    assert entry.schedule
    assert note in entry.message
    assert bool(entry.message) == bool(note)


def test_the_extensions_of_cronie_have_their_effect() -> None:
    text = 'CRON_TZ=Asia/Tokyo\nRANDOM_DELAY=10\n-5 4 * * * -n /opt/a\nCRON_TZ=""\nRANDOM_DELAY=0\n@daily /opt/b'
    a, b = (entry.schedule for entry in by_id(text).values())
    assert a
    assert b
    assert (a.cron, a.timezone, a.jitter, a.task.content) == ("5 4 * * *", "Asia/Tokyo", 600, "#!/bin/sh\ncd; /opt/a")
    assert (b.timezone, b.jitter) == ("Europe/Berlin", 0)


@pytest.mark.parametrize(
    ("setting", "env", "note"),
    [
        ("PATH=$PATH:/opt", {"PATH": "$PATH:/opt"}, "not expanded"),
        ("A = b # why", {"A": "b # why"}, "part of the value"),
        ("TZ=Asia/Tokyo", {"TZ": "Asia/Tokyo"}, "not to their times"),
        ("export A=' b '", {"A": " b "}, "export"),
        ("LOGNAME=eve", {}, "ignored"),
        ("RANDOM_DELAY=5m", {"RANDOM_DELAY": "5m"}, "no effect"),
    ],
)
def test_a_setting_that_may_surprise_gets_a_note(setting: str, env: dict[str, str], note: str) -> None:
    noted, job = parse_crontab(f"{setting}\n@daily /opt/a", "UTC")
    assert note in noted.message
    assert job.schedule
    assert job.schedule.task.env == env


@pytest.mark.parametrize("setting", ['DIR="/srv', 'DIR="/srv" # data', "MY-DIR=/srv", "CRON_TZ=UTC 0 3 1 1 * /opt/a"])
def test_no_job_is_imported_without_a_setting_that_it_may_need(setting: str) -> None:
    with pytest.raises(InvalidSchedule, match=r"line 1: .*nothing was imported"):
        parse_crontab(f"{setting}\n@daily rm -r $DIR/old", "UTC")


@pytest.mark.parametrize(
    "saved",
    [
        CRONTAB.replace("\n", "\r\n") + "\x1a",
        CRONTAB.replace("\n", "\r"),
        CRONTAB.replace("\n", " \t\n\u200b  "),
        CRONTAB.replace(" * ", "\xa0*\t"),
        f"```cron\n{CRONTAB}```\n# caf\udce9\x0c0 3 * * * /opt/in-a-comment",
    ],
    ids=["windows", "old-mac", "blanks", "web-page", "markdown"],
)
def test_the_way_a_crontab_was_saved_does_not_matter(saved: str) -> None:
    found, expected = (parse_crontab(text, "UTC") for text in (saved, CRONTAB))
    assert [(one.schedule_id, one.schedule and one.schedule.document()) for one in found] == [
        (one.schedule_id, one.schedule and one.schedule.document()) for one in expected
    ]


def test_lines_of_one_program_are_named_by_an_argument_or_the_time_but_never_by_a_secret() -> None:
    text = """
        0 1 * * * mysqldump --password hunter shop > /b/shop.sql
        0 1 * * * mysqldump -p swordfish crm > /b/crm.sql
        30 2 * * * /opt/sync
        @weekly /opt/sync
        * * * * * curl https://example.com/ping/5bf66975d4c7
        * * * * * curl https://example.com/ping/c7e8a1f29b30
        # dts-id: nightly
        0 4 * * * /opt/sync
    """
    assert list(by_id(text)) == [
        "mysqldump-shop",
        "mysqldump-crm",
        "sync-0230",
        "sync-weekly",
        "curl",
        "curl-2",
        "nightly",
    ]


@pytest.mark.parametrize(
    ("name", "command"),
    [
        (
            "certbot",
            r"test -x /usr/bin/certbot -a \! -d /run/s && perl -e 'sleep int(rand(43200))' && certbot -q renew",
        ),
        ("certbot", r"sleep $((RANDOM \% 3600)); sudo -u acme certbot renew --post-hook 'nginx -s reload'"),
        ("certbot", "python3 -c 'import time; time.sleep(60)' && certbot renew"),
        ("debian-sa1", "command -v debian-sa1 > /dev/null 2>&1 && debian-sa1 1 1"),
        ("sync", "flock -w 5 /run/a.lock -c 'cd /srv && timeout 2h ionice -c 3 ./sync'"),
        ("report.py", r". $HOME/.profile; KEY='a secret' python3 -u /opt/report.py $(date +\%F)"),
        ("artisan", "if [ -d /srv ]; then su - www -c 'php artisan schedule:run'; fi"),
        ("java", "java -Dkey=/a/secret Main"),
        ("mail", r"mail ops%It's 90\% full%Bye"),
        ("sleep", "sleep 5"),
    ],
)
def test_a_line_is_named_after_its_work_and_shown_as_it_was_written(name: str, command: str) -> None:
    for shell in ("/bin/sh", "/bin/bash"):
        (entry,) = parse_crontab(f"SHELL={shell}\n@daily {command}", "UTC", system=False)
        assert entry.schedule
        assert (entry.schedule_id, command_of(entry.schedule.document())) == (name, command)


def test_a_program_that_is_not_a_shell_is_never_hidden() -> None:
    assert command_of({"content": ["/opt/x/bash", "-c", "cd; ls"]}) == "/opt/x/bash -c 'cd; ls'"
