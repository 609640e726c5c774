"""Workers of `reuse` in a sandbox: who shares one, how they end, and that they lose no file."""

from pathlib import Path
from typing import Any

import psutil
import pytest

from common.domain.result import Reason, Result
from dts_tools.lab.until import until
from tests.common.executors.conftest import open_descriptors, with_each_group_kind
from tests.common.executors.reuse.calls import call_of
from tests.stage5.agents.sandbox.conftest import SandboxAgent

pytestmark = pytest.mark.needs("root", "bwrap")

WORKER = "value = os.environ['TASK_WORKER']"


def call(agent: SandboxAgent, code: str, **fields: Any) -> tuple[Result, str]:
    return agent.run(**call_of(code, **fields))


def value(agent: SandboxAgent, code: str = WORKER, **fields: Any) -> Any:
    result, output = call(agent, code, **fields)
    assert result.reason is None, (result.error, output)
    return result.returned


def running(name: str) -> list[psutil.Process]:
    return [process for process in psutil.Process().children(recursive=True) if process.name() == name]


def workers() -> list[psutil.Process]:
    return running("python3")


@with_each_group_kind
def test_calls_share_a_worker_that_stays_in_its_sandbox(agent: SandboxAgent) -> None:
    first = value(agent)
    for word in ("one", "two"):
        result, output = call(agent, f"print({word!r}); {WORKER}, os.getpid(), os.path.exists('/var/log')")
        assert (result.returned, output) == ([first, 2, False], f"{word}\n")
    assert "ZeroDivisionError" in call(agent, "1 / 0")[0].error
    assert value(agent) == first
    (worker,) = workers()
    assert Path(f"/proc/{worker.pid}/oom_score_adj").read_text() == "1000\n"


@pytest.mark.long
def test_no_worker_is_shared_between_submitters_guests_users_or_kinds_of_trust(agent: SandboxAgent) -> None:
    kinds: list[dict[str, Any]] = [
        {},
        {"group": "bob"},
        {"guest": "shop"},
        {"guest": "bank"},
        {"user": "daemon"},
        {"sandbox": True},
        {"sandbox": True, "trusted": True},
        {"trusted": True},
    ]
    first = [value(agent, **kind) for kind in kinds]
    assert len(set(first)) == len(kinds)
    assert [value(agent, **kind) for kind in kinds] == first


def test_the_call_of_an_unknown_submitter_has_a_worker_of_its_own(agent: SandboxAgent) -> None:
    assert value(agent, group="") != value(agent, group="")
    assert not workers()


@pytest.mark.long
def test_one_limit_holds_for_the_workers_in_and_outside_sandboxes_and_all_end_with_the_agent(tmp_path: Path) -> None:
    before = open_descriptors()
    with SandboxAgent(tmp_path) as agent:
        value(agent, trusted=True)
        for number in range(9):
            value(agent, group=str(number), guest="shop" if number % 2 else "")
        assert len(workers()) == len(running("bwrap")) == 8
    with SandboxAgent(tmp_path) as agent:
        value(agent)
        folders = list(agent.directory.glob("free.*"))
        agent.users.close()
        assert folders
        assert not any(map(Path.exists, folders))
    assert not workers()
    assert open_descriptors() <= before


@with_each_group_kind
def test_a_call_that_is_cancelled_or_too_slow_cleans_up_and_ends_its_worker(agent: SandboxAgent) -> None:
    hang = "try:\n  print('began'); time.sleep(600)\nfinally:\n  print('cleaned')"
    first = value(agent)
    attempt = agent.start(**call_of(hang))
    attempt.printed("began")
    attempt.cancel()
    assert attempt.result().reason is Reason.CANCELLED
    assert "cleaned" in attempt.log
    assert not workers()
    assert value(agent) != first
    assert call(agent, hang, timeout=0.1)[0].reason is Reason.TIMEOUT
    assert not workers()


@with_each_group_kind
def test_a_daemon_ends_with_its_call_and_fails_it(agent: SandboxAgent) -> None:
    result, _ = call(agent, "os.system('env -i setsid sleep 600 >/dev/null 2>&1 &')")
    assert "were killed: sleep" in result.error
    assert not running("sleep")


@with_each_group_kind
def test_no_call_fails_for_the_death_of_an_earlier_one_or_of_an_idle_worker(agent: SandboxAgent) -> None:
    assert call(agent, "os._exit(7)")[0].exit_code == 7
    first = value(agent)
    workers()[0].kill()
    assert value(agent) != first


@pytest.mark.needs("control groups")
@pytest.mark.parametrize("process_groups", ["groups"], indirect=True)
def test_the_limit_for_memory_holds(agent: SandboxAgent) -> None:
    first = value(agent, memory=100 << 20)
    assert "memory" in call(agent, "value = len(b'x' * (300 << 20))", memory=100 << 20)[0].error
    second = value(agent, memory=100 << 20)
    # The next call must not be killed for this file.
    assert value(agent, f"open('/dev/shm/.cache', 'wb').write(bytes(40 << 20)); {WORKER}", memory=100 << 20) == second
    assert value(agent, memory=100 << 20) not in (first, second)


def test_a_file_that_would_vanish_fails_the_call_that_has_written_it(agent: SandboxAgent) -> None:
    first = value(agent)
    result, _ = call(agent, "os.makedirs(os.path.expanduser('~/backups'))")
    assert "Read-only file system" in result.error
    assert value(agent, f"open('/tmp/scratch', 'w').close(); os.remove('/tmp/scratch'); {WORKER}") == first
    for folder in ("/tmp/deep", "/var/tmp"):
        result, _ = call(agent, f"os.makedirs({folder!r}, exist_ok=True); open('{folder}/dump.sql', 'w').close()")
        assert result.reason is Reason.EXECUTOR_ERROR
        assert f"{folder}/dump.sql" in result.error
        assert value(agent, f"value = os.path.exists('{folder}/dump.sql')") is False


def test_each_call_gets_an_empty_directory_in_the_same_worker(agent: SandboxAgent) -> None:
    litter = f"assert not os.listdir(); os.makedirs('a/b'); os.chmod('a', 0); os.chmod('.', 0o500); {WORKER}"
    assert len({value(agent, litter) for _ in range(3)}) == 1


def test_a_module_that_was_replaced_or_added_is_loaded(
    tmp_path: Path, public: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(public)
    (public / "shop.py").write_text("PRICE = 1")
    with SandboxAgent(tmp_path) as agent:
        assert value(agent, "import shop; value = shop.PRICE") == 1
        first = value(agent)
        (public / "log").touch()
        assert value(agent) == first
        (public / "new").write_text("PRICE = 2")
        (public / "new").replace(public / "shop.py")
        assert value(agent, "import shop; value = shop.PRICE") == 2
        (public / "bank.py").write_text("PRICE = 3")
        assert value(agent, "import bank; value = bank.PRICE") == 3


@pytest.mark.long
def test_a_hidden_file_that_was_replaced_is_hidden_again(tmp_path: Path, public: Path) -> None:
    (password := public / "password").write_text("old")
    read = f"value = os.popen('cat {password}').read()"
    with SandboxAgent(tmp_path, sandbox_show=(str(public),), sandbox_hide=(str(password),)) as agent:
        first = value(agent)
        (public / "new").write_text("new")
        (public / "new").replace(password)
        until(lambda: value(agent) != first)
        assert value(agent, read) == ""
