"""Sets up a cluster by docs/deployment.md, and takes its machines away while work runs. `pytest -s` prints the times.

All timings are the defaults, except for the delay of messages, with which each loss would take seven minutes.
"""
# ruff: noqa: T201

import json
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from itertools import product
from pathlib import Path
from typing import Any

import pytest

from common.text.timestamps import to_seconds
from dts_tools.lab.until import until
from tests.conftest import OwnServers
from tests.stage5.deploy.ladder import ADDRESSES, AGENTS, NOTIFY, SERVERS, Site, commands_of, site_in_memory
from tests.support.journal import Journal

pytestmark = [pytest.mark.long, pytest.mark.timed(waiting=True), pytest.mark.needs("root", "ip", "redis-cli")]

PROMISED, PROBLEM_AFTER = 60, 30
DATA = "~/.local/state/dts-server"
DESK = "agent-1"
"""The admin's commands run on this machine, because it never fails."""
CATCH_UP = {"catchUp": "all", "overlap": "allow"}
JOBS: dict[str, tuple[dict[str, str] | None, int]] = {
    "minutely": ({"cron": "* * * * *"}, 0),
    "rollout": ({"every": "15s", **CATCH_UP}, 2),
    "by-hand": (None, 0),
}
"""Each is a rollout with a file and a secret: its schedule, and the seconds on each machine."""


def unexpected_warnings(run: dict[str, Any]) -> list[Any]:
    """Runs with CATCH_UP may overlap. After any delay, one still works when the next begins, and rightly warns."""
    return [warning for warning in run["warnings"] if warning["kind"] != "newer-run"]


class Company:
    """A site after step 2, with two agents that are kept busy."""

    def __init__(self, there: Site, *, catch_up: bool = False) -> None:
        """Without `catch_up`, the schedule `minutely` has the defaults, which skip a run after a long outage."""
        self.site, self._receiver, self._journal = there, there.offer_receiver(), Journal(there.top)
        self._expected: list[tuple[str, str]] = []
        self._runs_by_hand = 0
        there.follow(1)
        there.run("server-1", f"echo '{NOTIFY}\nDTS_PROBLEM_AFTER={PROBLEM_AFTER}' >>~/.config/dts/server.env")
        there.follow(2)
        for machine, typed in commands_of(2):
            if machine == "agent-1" or typed.command == "dts agent token":
                command = typed.command.replace("agent-1", "agent-2")
                there.type(machine.replace("agent-1", "agent-2"), replace(typed, command=command))
        there.run("server-1", f"cp {DATA}/keys/ca.pem {DATA}/admin-token ../{DESK}")
        self.log_in("https://dts.internal:8443")
        self._start_work(CATCH_UP if catch_up else {})

    def log_in(self, urls: str) -> None:
        self.site.run(DESK, f"dts login {urls} --ca ca.pem --token-file admin-token")

    def ask(self, words: str) -> Any:
        return json.loads(self.site.run(DESK, f"dts {words} --json 2>errors || {{ cat errors; false; }}"))

    def roll_out(self) -> None:
        """Run a job on both agents. While no server answers, repeat the command as its help says."""
        self._runs_by_hand += 1
        command = f"dts run by-hand --request-id run-{self._runs_by_hand} --wait"
        printed = self.site.run(DESK, f"while {command}; code=$?; [ $code = 5 ]; do sleep 1; done; [ $code = 0 ]")
        assert all(f"{agent} has ***" in printed for agent in AGENTS), printed

    def is_primary(self, server: str) -> bool:
        return "master" in self._ask_store(server, "ROLE")

    def await_healthy_cluster(self) -> None:
        self.log_in(",".join(f"https://{ADDRESSES[server]}:8443" for server in SERVERS))
        # A new replica is a problem until it has caught up, and that time would count in the first failover.
        until(lambda: self._remembered_problems() <= {"disk-full"}, within=180, every=1, what="all problems to end")

    def accept_resolved_problems(self) -> None:
        """Expect the messages so far, if each problem has ended. On a slow machine, a reboot outlasts their delay."""

        def all_are_resolved() -> bool:
            self._expected = self.messages()
            problems = [about for event, about in self._expected if event == "system.problem"]
            pairs = product(("system.problem", "system.resolved"), problems)
            assert sorted(self._expected) == sorted(pairs)
            return True

        until(all_are_resolved, within=120)

    def each_server(self) -> Iterator[str]:
        """Yield each server once: the primary whenever it has not had its turn."""
        left = list(SERVERS)
        while left:
            left.sort(key=self.is_primary)
            yield left.pop()

    @contextmanager
    def losing(self, server: str, what: str) -> Iterator[None]:
        """The block takes the server away, while a task runs."""
        role, starts = "primary" if self.is_primary(server) else "replica", len(self._journal.starts())
        until(lambda: self._journal.starts()[starts:], within=120, what="a task to start")
        yield
        began = time.monotonic()
        self.roll_out()
        took = time.monotonic() - began
        print(f"\n{time.strftime('%T')} {server} ({role}) lost its {what}: a new rollout ended after {took:.0f} s")
        assert took < PROMISED, self.site.logs()
        self._await_message("problem", server, began)

    def await_return(self, server: str) -> None:
        self._await_message("resolved", server, time.monotonic())
        until(lambda: "Any one machine may fail" in self.site.run(server, "dts server list"), within=120, every=2)

    def messages(self) -> list[tuple[str, str]]:
        """Return the type and subject of each message. The disk is that of the real machine, and may be nearly full."""
        bodies = dict(zip(self._receiver.ids, self._receiver.said, strict=False)).values()
        alarms = [body for body in bodies if body["type"] != "workflow.warning" or unexpected_warnings(body["data"])]
        found = [(body["type"], body["data"].get("problemId", str(body["data"]))) for body in alarms]
        return [(event, about) for event, about in found if not about.startswith("disk-full")]

    def assert_nothing_is_lost(self) -> None:
        self.site.run(DESK, "dts schedule pause rollout && dts schedule pause minutely")
        paused_at = time.time()
        runs = until(self._ended_runs, within=120, every=2)
        for run in runs:
            assert (run["counts"], unexpected_warnings(run)) == ({"SUCCESS": len(AGENTS)}, []), run
        # The tasks have written this record themselves.
        tasks = [f"{run['workflowId']}.install.{number}" for run in runs for number in range(len(AGENTS))]
        assert sorted(self._journal.starts()) == sorted(tasks)
        assert sum(run["job"]["jobId"] == "by-hand" for run in runs) == self._runs_by_hand

        schedule = self.ask("schedule show minutely")
        first = int(to_seconds(schedule["createdAt"])) // 60
        last = int(paused_at) // 60
        due = [time.strftime("minutely.%Y%m%dT%H%M00Z", time.gmtime(60 * at)) for at in range(first + 1, last + 1)]
        fired = sorted(run["workflowId"] for run in runs if run["job"]["jobId"] == "minutely")
        # The pause may have come just before the last run.
        assert fired in (due, due[:-1])
        assert (schedule["fired"], schedule["missed"]) == (len(fired), 0)
        assert {run["reason"] for run in schedule["runs"] if run["outcome"] != "fired"} <= {"the schedule was paused"}

        assert self.site.run(DESK, "dts logs first") == "hello\n"
        assert "good night" in self.site.run(DESK, 'dts logs -f "$(dts schedule run nightly)"')
        self.site.run("server-1", "dts doctor --history --journal ../journal")
        print(f"{len(runs)} rollouts reached both agents once, {len(fired)} of them on the minute")

    def assert_no_other_message(self) -> None:
        # pytest would shorten a list, and the last messages matter most.
        assert self.messages() == self._expected, "\n".join(map(str, self._receiver.said))

    def _remembered_problems(self) -> set[str]:
        entries = json.loads(self._ask_store("server-1", "HGET problems scan"))["entries"]
        return {entry["problem"]["kind"] for entry in entries}

    def _ask_store(self, server: str, command: str) -> str:
        login = f"REDISCLI_AUTH=$(cat {DATA}/keys/store-password)"
        return self.site.run(server, f"{login} redis-cli --raw -h {ADDRESSES[server]} -p 7379 {command}")

    def _await_message(self, event: str, server: str, since: float) -> None:
        self._expected.append((f"system.{event}", f"redundancy-lost:{server}"))
        until(lambda: len(self.messages()) >= len(self._expected), within=240, every=0.5, what=f"{event} of {server}")
        print(f"  the message `{event}` came after {time.monotonic() - since:.0f} s")
        self.assert_no_other_message()

    def _ended_runs(self) -> list[Any]:
        runs: list[Any] = self.ask("workflow list --limit 1000")["workflows"]
        assert [run for run in runs if not run["finishedAt"]] == []
        return runs

    def _start_work(self, policies: dict[str, str]) -> None:
        folder = self.site.top / DESK / "jobs"
        folder.mkdir()
        (folder / "install.sh").write_text('[ "$KEY" = open-sesame ] && echo "$DTS_AGENT has $KEY"')
        for name, (schedule, seconds) in JOBS.items():
            content = self._journal.task(seconds, "sh install.sh || exit")
            step = {"content": content, "secrets": {"KEY": "key"}, "labels": {"role": "web"}}
            workflow = {"tasks": {"install": {**step, "onEach": True, "atOnce": 1}}}
            when = schedule | policies if schedule else None
            job = {"jobId": name, "files": ["install.sh"], "schedule": when, "workflow": workflow}
            (folder / f"{name}.json").write_text(json.dumps(job))
        for agent in AGENTS:
            self.site.run(DESK, f"dts agent label {agent} role=web")
        self.site.run(DESK, "echo open-sesame | dts secret set key --any-task && dts apply jobs")
        self.roll_out()


@pytest.fixture
def there(own_servers: OwnServers, tmp_path: Path) -> Iterator[Site]:
    with site_in_memory(tmp_path) as found:
        found.offer_archive(own_servers("postgres", "s3").environment)
        yield found


def join_like_server_2(there: Site) -> None:
    """Let server-1 join, with the commands of the page in which the two machines have changed places."""
    for machine, typed in list(commands_of(3))[2:5]:
        command = typed.command.replace("//10.0.0.1", "//10.0.0.2").replace("address 10.0.0.2", "address 10.0.0.1")
        there.type("server-2" if machine == "server-1" else "server-1", replace(typed, command=command))


def grow_with_power_cuts(company: Company) -> None:
    """Follow step 3, but let each server fail half-way."""
    there = company.site
    for machine, typed in commands_of(3):
        if "--private-address" in typed.command:
            # The power fails as soon as the data directory is that of a member.
            there.run(machine, f"{typed.command} >interrupted 2>&1 &")
            there.run(machine, f"until [ -e {DATA}/keys/store-password ]; do sleep 0.05; done")
            there.power_off(machine)
            there.power_on(machine)
        there.type(machine, typed)
        if machine == "server-2" and "--private-address" in typed.command:
            there.power_off(machine)
            company.roll_out()
            there.power_on(machine)


def lose_link(company: Company, server: str) -> None:
    with company.losing(server, "link"):
        company.site.set_link(server, up=False)
    company.site.set_link(server, up=True)
    company.await_return(server)


def lose_power(company: Company, server: str) -> None:
    with company.losing(server, "power"):
        company.site.power_off(server)
    company.site.power_on(server)
    company.await_return(server)


def lose_disk_of_server_1(company: Company) -> None:
    """The first server is the worst one to lose: it has made the keys, and the agents have joined through it."""
    with company.losing("server-1", "power and its disk"):
        company.site.wipe("server-1")
    company.site.power_on("server-1")
    join_like_server_2(company.site)
    company.await_return("server-1")


@pytest.mark.timeout(1800)
def test_a_cluster_survives_an_interrupted_setup_and_the_loss_of_two_primaries(there: Site) -> None:
    # On a slow machine, the only server is away for more than a minute during this setup.
    company = Company(there, catch_up=True)
    assert len(list(commands_of(3))) <= 10
    grow_with_power_cuts(company)
    company.await_healthy_cluster()
    company.accept_resolved_problems()

    lose_disk_of_server_1(company)
    # This failover needs the vote of the server that has joined again.
    lose_link(company, next(filter(company.is_primary, SERVERS)))

    company.assert_nothing_is_lost()
    company.assert_no_other_message()


@pytest.mark.timeout(1800)
def test_after_ten_commands_any_one_machine_may_fail(there: Site) -> None:
    company = Company(there)
    began = time.monotonic()
    there.follow(3)
    print(f"\nstep 3 took {time.monotonic() - began:.0f} s")
    company.await_healthy_cluster()

    for server in company.each_server():
        lose_link(company, server)
    for server in company.each_server():
        if server == "server-1":
            lose_disk_of_server_1(company)
        else:
            lose_power(company, server)

    company.assert_nothing_is_lost()
    company.assert_no_other_message()
