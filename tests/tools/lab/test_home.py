"""Only one cluster can use a home, and only its own files are removed."""

import threading
from pathlib import Path

import pytest

from dts_tools.lab.errors import AlreadyUp, NotUp, UnusableHome
from dts_tools.lab.home import ClusterMember, Home, LocalClusterState, export


@pytest.fixture
def state() -> LocalClusterState:
    return LocalClusterState(
        1, "a stage", "embedded", "/", {"DTS_SLOTS": "3"}, [ClusterMember("agent-1", "agent", ["true"])]
    )


def test_the_state_is_read_as_it_was_written(home: Path, state: LocalClusterState) -> None:
    Home(home).claim(state)
    assert Home(home).read() == state


def test_only_one_can_take_a_home(home: Path, state: LocalClusterState) -> None:
    Home(home).claim(state)
    with pytest.raises(AlreadyUp, match=r"already runs in .*: `dts ps` shows it"):
        Home(home).claim(state)


def test_if_many_reserve_a_home_at_once_one_succeeds(home: Path, state: LocalClusterState) -> None:
    got: list[str] = []

    def claim() -> None:
        try:
            Home(home).claim(state)
            got.append("taken")
        except AlreadyUp:
            got.append("refused")

    claimants = [threading.Thread(target=claim) for _ in range(8)]
    for claimant in claimants:
        claimant.start()
    for claimant in claimants:
        claimant.join()
    assert sorted(got) == ["refused"] * 7 + ["taken"]


def test_a_home_that_can_not_be_created_is_reported_with_advice(state: LocalClusterState) -> None:
    with pytest.raises(UnusableHome, match=r"can't store a cluster's state in /proc/dts .*set DTS_HOME to a directory"):
        Home(Path("/proc/dts")).claim(state)


def test_a_file_as_home_is_reported(tmp_path: Path, state: LocalClusterState) -> None:
    (tmp_path / "file").touch()
    with pytest.raises(UnusableHome, match="is not a directory"):
        Home(tmp_path / "file").claim(state)


def test_without_a_cluster_reading_the_state_fails(home: Path) -> None:
    with pytest.raises(NotUp, match="nothing runs in"):
        Home(home).read()


@pytest.mark.parametrize("text", ["", "{", "[]", "{}", '{"members": [{}]}', '{"members": [], "age": 3}'])
def test_a_damaged_state_is_reported_with_advice(home: Path, state: LocalClusterState, text: str) -> None:
    Home(home).claim(state)
    (home / "cluster.run" / "state.json").write_text(text)
    with pytest.raises(UnusableHome, match="is damaged; `dts up` starts the cluster again with its data"):
        Home(home).read()


def test_concurrent_changes_are_all_kept(home: Path, state: LocalClusterState) -> None:
    Home(home).claim(state)

    def count_up() -> None:
        for _ in range(20):
            with Home(home).change() as now:
                now.members[0].ports = [now.members[0].port + 1]

    threads = [threading.Thread(target=count_up) for _ in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert Home(home).read().members[0].port == 80


def test_a_change_is_kept_even_after_an_error(home: Path, state: LocalClusterState) -> None:
    Home(home).claim(state)

    def change_and_fail() -> None:
        with Home(home).change() as now:
            now.members[0].pid = 7
            raise KeyError

    with pytest.raises(KeyError):
        change_and_fail()
    assert Home(home).read().members[0].pid == 7


@pytest.mark.parametrize("another_stands_there", [False, True])
def test_waiting_for_the_lock_of_a_removed_home_fails(
    home: Path, state: LocalClusterState, monkeypatch: pytest.MonkeyPatch, another_stands_there: bool
) -> None:
    Home(home).claim(state)

    def wait(*_: object) -> None:
        Home(home).run.rename(home / "removed")
        if another_stands_there:
            Home(home).run.mkdir()

    monkeypatch.setattr("fcntl.flock", wait)
    with pytest.raises(NotUp, match="was just stopped"), Home(home).locked():
        pytest.fail("it should not be had")


def test_only_files_of_the_cluster_are_removed(home: Path, state: LocalClusterState) -> None:
    (home / "data").mkdir(parents=True)
    (home / "data" / "mine").touch()
    Home(home).claim(state)
    Home(home).data.joinpath("redis").mkdir(parents=True)
    Home(home).remove(keep_data=False)
    assert sorted(home.rglob("*")) == [home / "data", home / "data" / "mine"]


def test_an_empty_home_is_removed(home: Path, state: LocalClusterState) -> None:
    Home(home).claim(state)
    Home(home).remove(keep_data=False)
    assert not home.exists()


def test_data_can_be_kept(home: Path, state: LocalClusterState) -> None:
    Home(home).claim(state)
    Home(home).data.joinpath("redis").mkdir(parents=True)
    Home(home).remove(keep_data=True)
    assert sorted(home.rglob("*")) == [home / "cluster.data", home / "cluster.data" / "redis"]


def test_read_only_directories_are_removed(home: Path, state: LocalClusterState) -> None:
    Home(home).claim(state)
    locked = Home(home).data / "agent-1" / "work"
    locked.mkdir(parents=True)
    (locked / "file").touch()
    (locked / "gone").symlink_to("/nowhere")
    locked.chmod(0o000)
    Home(home).remove(keep_data=False)
    assert not home.exists()


def test_different_paths_to_a_home_mean_the_same_cluster(home: Path, state: LocalClusterState) -> None:
    Home(home).claim(state)
    link = home.parent / "link"
    link.symlink_to(home)
    assert Home(link).path == Home(home / ".." / "home").path == Home(home).path


def test_addresses_are_quoted_for_the_shell() -> None:
    assert export({"A": "redis://h:1/0", "B": "it's $HOME"}) == (
        "export A='redis://h:1/0'\nexport B='it'\"'\"'s $HOME'\n"
    )
