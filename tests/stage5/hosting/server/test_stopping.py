"""A stop of `dts server`, of a joined or of a direct agent waits for running tasks, and gives them all they need."""

import re
import signal
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

import psutil
import pytest

from dts_client import Client, Status
from dts_tools.lab.until import until
from stage5_ops.base.agent_api.protocol import WHILE_STOPPING
from stage5_ops.hosting.server.shared_keys import SharedKeys
from tests.conftest import OwnRedis
from tests.stage5.agents.joined.servers import SeparateAgent, Site
from tests.stage5.hosting.server.running import AS_OWN_USER, STEADY, ServerProcess
from tests.stage5.processes import Process, start

pytestmark = pytest.mark.long

WORKFLOW = "tasks: {each: {forEach: [a, b], content: 'echo item >> %s'}}"


@dataclass
class Machine:
    """The only agent of a server, and the process that gets the signals for it."""

    server: ServerProcess
    client: Client
    process: Process
    log: Callable[[], str]
    folder: Path

    def submit_waiting(self, task_id: str, then: str = "true", *, submits: bool = False) -> None:
        """Start a task that waits for `release`. It notes its start and its end in the ledger."""
        ledger = self.folder / "ledger"
        wait = f"until [ -e {self.folder}/go ]; do sleep 0.05; done"
        script = f"echo begin >> {ledger}\n{wait}\n{then}\necho end >> {ledger}"
        self.client.submit(script, task_id=task_id, submits=submits)
        until(self.ledger, within=60)

    def release(self) -> None:
        (self.folder / "go").touch()

    def ledger(self) -> list[str]:
        file = self.folder / "ledger"
        return file.read_text().split() if file.exists() else []

    def stop(self, number: signal.Signals = signal.SIGTERM) -> None:
        """Send the first signal, and wait until the server knows about it."""
        self.process.send_signal(number)
        until(lambda: self.client.agents()[0]["unready"] in WHILE_STOPPING, within=60)


StartMachine = Callable[..., Machine]


@pytest.fixture
def machines(tmp_path: Path, own_redis: OwnRedis) -> Iterator[StartMachine]:
    with ExitStack() as stack:

        def start_machine(kind: str, **settings: str) -> Machine:
            site = stack.enter_context(Site(tmp_path, settings))
            server = site.server
            if kind == "server":
                server.start()
                server.env |= {"DTS_API_URL": server.url, "DTS_API_TOKEN": server.token}
                process, log = server.process, server.home / "log"
            elif kind == "separate":
                server.start("--separate-agent")
                server.env |= {"DTS_API_URL": server.url, "DTS_API_TOKEN": server.token}
                local = stack.enter_context(SeparateAgent("local", tmp_path / "local"))
                local.beside(server)
                process, log = local.process, local.home / "log"
            elif kind == "joined":
                agent = site.start().join("db1", env=AS_OWN_USER | settings | {"PATH": server.env["PATH"]})
                process, log = agent.process, agent.home / "log"
            else:
                server.env |= {"DTS_REDIS_URL": own_redis().url, "DTS_API_DRAIN": "0", "DTS_DURABILITY": "fast"}
                site.start()
                log = tmp_path / "agent.log"
                process = start(["stage5_ops", "agent"], direct_settings(server), tmp_path, log)
                stack.callback(process.wait)
                stack.callback(process.kill)
            assert process
            return Machine(server, stack.enter_context(site.client()), process, log.read_text, tmp_path)

        yield start_machine


def direct_settings(server: ServerProcess) -> dict[str, str]:
    secret = SharedKeys(server.data / "keys").rpc_secret()
    own = {"DTS_RPC_SECRET": secret, "DTS_API_URL_FOR_TASKS": server.url, "DTS_HOME": str(server.home / "direct")}
    return {name: value for name, value in server.env.items() if not name.startswith("DTS_API_")} | own


@pytest.mark.parametrize("kind", ["server", "joined", "direct"])
def test_a_parent_gets_its_subtasks_during_a_stop_and_other_work_waits(machines: StartMachine, kind: str) -> None:
    machine = machines(kind, DTS_SLOTS="4")
    ledger, workflow = machine.folder / "ledger", machine.folder / "items.yaml"
    workflow.write_text(WORKFLOW % ledger)
    children = f"dts submit --wait 'echo child >> {ledger}'\ndts workflow submit {workflow} --wait"
    machine.submit_waiting("parent", children, submits=True)

    machine.stop()
    machine.client.submit(f"echo other >> {ledger}", task_id="other")
    until(lambda: "stopping" in machine.server.succeeds("get", "other", "--explain"))
    assert "is stopping, and waits for 1 running task" in machine.server.run("status").stderr
    assert "waiting for 1 running tasks: parent. A second Ctrl-C or SIGTERM ends them" in machine.log()
    machine.release()

    assert machine.process.wait(90) == 0
    assert machine.ledger() == ["begin", "child", "item", "item", "end"]
    with machine.server.store() as store:
        assert [store.redis.hget(f"task:{name}", "status") for name in ("parent", "other")] == ["SUCCESS", "PENDING"]


@pytest.mark.parametrize("kind", ["joined", "direct"])
def test_a_stop_ends_when_its_last_task_is_cancelled(machines: StartMachine, kind: str) -> None:
    machine = machines(kind)
    machine.submit_waiting("long")
    machine.stop()
    machine.client.cancel("long")
    assert machine.process.wait(90) == 0
    assert machine.client.wait("long", 60).status is Status.CANCELLED
    assert machine.ledger() == ["begin"]


def test_a_parent_that_holds_the_only_slot_learns_of_the_deadlock_during_a_stop(machines: StartMachine) -> None:
    machine = machines("joined", DTS_SLOTS="1")
    machine.submit_waiting("parent", "dts submit --wait true", submits=True)
    machine.stop()
    machine.release()
    assert machine.process.wait(90) == 0
    assert "its subtasks can never start" in machine.client.log("parent")


def test_a_server_restarts_its_parts_and_its_store_while_it_waits(machines: StartMachine) -> None:
    machine = machines("server")
    machine.submit_waiting("long", "echo kept > $TASK_ARTIFACTS/report; echo done")
    machine.stop()
    with machine.server.store() as store:
        valkey = psutil.Process(store.redis.info()["process_id"])
    for process in (machine.server.part("dts-api"), valkey):
        process.kill()
    until(lambda: machine.log().count("restarting it") == 2)
    machine.release()

    assert machine.process.wait(90) == 0
    assert machine.ledger() == ["begin", "end"]
    with machine.server.start().client() as client:
        task = client.task("long")
        assert (task.status, task.attempt, client.log("long")) == (Status.SUCCESS, 1, "done\n")
        # If the upload met the restarting store, the agent has kept the file for its next start.
        until(lambda: client.artifacts("long")["state"] == "complete", within=60)
        assert b"".join(client.read_artifact("long", "report")) == b"kept\n"


@pytest.mark.parametrize("kind", ["server", "joined"])
def test_a_closed_terminal_stops_it_and_never_ends_a_task(machines: StartMachine, kind: str) -> None:
    machine = machines(kind)
    machine.submit_waiting("long")
    machine.stop(signal.SIGHUP)
    machine.process.send_signal(signal.SIGHUP)
    # This takes longer than a second signal needs to end the task.
    machine.client.submit("true", task_id="other", start_within=3)
    assert machine.client.wait("other", 60).status is Status.FAILED
    machine.release()
    assert machine.process.wait(90) == 0
    assert machine.ledger() == ["begin", "end"]


@pytest.mark.parametrize("submits", [False, True], ids=["plain task", "parent"])
@pytest.mark.parametrize("how", ["second signal", "DTS_DRAIN"])
def test_only_a_second_signal_or_a_limit_ends_the_tasks(machines: StartMachine, how: str, submits: bool) -> None:
    machine = machines("server", **({"DTS_DRAIN": "0.5"} if how == "DTS_DRAIN" else {}))
    machine.submit_waiting("long", submits=submits)
    if how == "second signal":
        machine.stop()
    machine.process.terminate()
    assert machine.process.wait(90) == 0
    assert machine.ledger() == ["begin"]
    with machine.server.store() as store:
        assert "AGENT_STOPPED" in [entry.get("reason") for entry in store.history("long")]


def stop_both(machine: Machine) -> Process:
    """Signal a server and its separate agent at once. Returns the server's process when it waits for the task."""
    server = machine.server.process
    assert server
    server.terminate()
    machine.process.terminate()
    until(lambda: re.search("waiting for 1 running tasks of the local agent.*: long", machine.server.log), within=60)
    return server


def test_a_server_serves_its_separate_agent_until_that_has_stopped(machines: StartMachine) -> None:
    machine = machines("separate", DTS_SLOTS="2")
    then = f"dts submit --wait 'echo child >> {machine.folder}/ledger'; head -c 30000000 /dev/zero > $TASK_ARTIFACTS/a"
    machine.submit_waiting("long", then, submits=True)
    server = stop_both(machine)
    machine.server.part("dts-api").kill()
    until(lambda: "restarting it" in machine.server.log)
    machine.release()

    assert (machine.process.wait(90), server.wait(90)) == (0, 0)
    assert machine.ledger() == ["begin", "child", "end"]
    with machine.server.start("--no-agent").client() as client:
        task = client.task("long")
        assert (task.status, task.attempt) == (Status.SUCCESS, 1)
        assert sum(map(len, client.read_artifact("long", "a"))) == 30_000_000


@pytest.mark.timed
@pytest.mark.parametrize("how", ["second signal", "DTS_DRAIN", "dead agent"])
def test_the_wait_for_a_separate_agent_ends_early(machines: StartMachine, how: str) -> None:
    settings = {"DTS_DRAIN": {"DTS_DRAIN": "3", "DTS_GRACE": "1"}, "dead agent": STEADY}
    machine = machines("separate", **settings.get(how, {}))
    machine.submit_waiting("long")
    server = stop_both(machine)
    if how == "second signal":
        server.terminate()
    elif how == "dead agent":
        for process in psutil.Process(machine.process.pid).children():
            process.kill()
    assert server.wait(90) == 0
    assert machine.ledger() == ["begin"]


def test_a_server_restarts_without_waiting_for_a_separate_agent_that_goes_on(machines: StartMachine) -> None:
    machine = machines("separate")
    machine.submit_waiting("long")
    assert machine.server.stop() == 0
    machine.release()
    with machine.server.start("--separate-agent").client() as client:
        assert client.wait("long", 60).attempt == 1
    assert machine.ledger() == ["begin", "end"]
