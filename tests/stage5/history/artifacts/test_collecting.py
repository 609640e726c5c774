"""What an agent takes from $TASK_ARTIFACTS, and what it refuses."""

import os
import socket
from contextlib import chdir
from pathlib import Path

import pytest

from stage5_ops.base.agent_api.artifact_paths import fit_together, is_path
from stage5_ops.history.archive.opening import Archive
from tests.stage5.history.artifacts.conftest import MakeSystem, System, files, tree

pytestmark = pytest.mark.long

NOBODY = 65534


def kept_and_skipped(system: System, task_id: str) -> tuple[list[str], dict[str, str]]:
    listed = system.listed(task_id)
    return [one["path"] for one in listed["files"]], {one["path"]: one["reason"] for one in listed["skipped"]}


def test_tasks_without_files_share_one_directory_and_send_nothing(system: System) -> None:
    machine = system.machine()
    results = [machine.ran(task_id, files()) for task_id in "abc"]
    machine.upload()
    assert not any(one.has_artifacts for one in results)
    assert (len(set(machine.given)), set(machine.sent)) == (1, {"artifacts/limits"})
    assert system.listed("a")["state"] == "none"
    assert not (machine.home / "spool").exists()


def test_a_directory_that_was_changed_goes_to_no_other_task(system: System) -> None:
    machine = system.machine()
    machine.ran("a", lambda folder: folder.chmod(0o777))
    machine.ran("b", files())
    Path(str(machine.given[-1]), "late").touch()
    assert not machine.ran("c", files()).has_artifacts
    assert len(set(machine.given)) == 3


@pytest.mark.parametrize(
    "content", ['df > "${TASK_ARTIFACTS:-.}/a"', 'test -z "$TASK_ARTIFACTS" || cp a "$TASK_ARTIFACTS"', "./report"]
)
def test_without_an_archive_only_a_task_that_leaves_files_fails(make_system: MakeSystem, content: str) -> None:
    system = make_system(None)
    machine = system.machine()
    result = machine.ran("a", files(a=b"1"), content=content)
    assert (result.status, result.retryable, "no archive" in result.error) == ("FAILED", False, True)
    assert system.listed("a")["state"] == "off"
    assert machine.ran("b", files(), content=content).status == "SUCCESS"


def test_without_an_archive_a_command_that_relies_on_the_variable_fails_before_it_runs(make_system: MakeSystem) -> None:
    machine = make_system(None).machine()
    result = machine.ran("a", files(), content='df > "$TASK_ARTIFACTS/disks"')
    assert (result.status, "no archive" in result.error, machine.given) == ("FAILED", True, [])


def test_links_and_special_files_are_reported_and_not_followed(system: System, tmp_path: Path) -> None:
    (tmp_path / "private").mkdir()
    (tmp_path / "private" / "key").write_text("secret")

    def leave(folder: Path) -> None:
        (folder / "a-link").symlink_to(tmp_path / "private" / "key")
        (folder / "folder").symlink_to(tmp_path / "private")
        os.mkfifo(folder / "fifo")
        with chdir(folder), socket.socket(socket.AF_UNIX) as listener:
            listener.bind("socket")
        (folder / "real").write_text("1")

    machine = system.machine()
    result = machine.ran("a", leave)
    machine.upload()
    skipped = {"a-link": "LINK", "folder": "LINK", "fifo": "SPECIAL", "socket": "SPECIAL"}
    assert kept_and_skipped(system, "a") == (["real"], skipped)
    assert result.error.startswith("$TASK_ARTIFACTS/a-link was not kept: it is a symbolic link")
    assert result.error.endswith("(and 3 more)")
    assert (tmp_path / "private" / "key").exists()


def test_a_link_in_the_place_of_the_directory_is_not_followed(system: System, tmp_path: Path) -> None:
    (tmp_path / "key").write_text("secret")
    machine = system.machine()
    machine.ran("a", lambda folder: (folder.rmdir(), folder.symlink_to(tmp_path)))  # type: ignore[func-returns-value]
    machine.upload()
    assert kept_and_skipped(system, "a") == ([], {".": "LINK"})
    assert not os.path.lexists(str(machine.given[0]))
    assert (tmp_path / "key").exists()


@pytest.mark.needs("root")
def test_an_agent_that_is_root_keeps_only_what_the_user_of_the_task_could_read(system: System, tmp_path: Path) -> None:

    def leave(folder: Path) -> None:
        for name, uid, mode in (("own", NOBODY, 0), ("public", 0, 0o644), ("moved", 0, 0o600), ("linked", 0, 0o644)):
            (folder / name).touch()
            os.chown(folder / name, uid, 0)
            (folder / name).chmod(mode)
        os.link(folder / "linked", tmp_path / "of-root")
        os.link(folder / "own", tmp_path / "of-the-user")
        (folder / "closed").mkdir(0o700)
        (folder / "closed" / "public").touch(0o644)

    machine = system.machine()
    machine.owner = (NOBODY, NOBODY)  # type: ignore[assignment]
    machine.ran("a", leave)
    machine.upload()
    assert kept_and_skipped(system, "a") == (["own", "public"], dict.fromkeys(("closed", "linked", "moved"), "FOREIGN"))


def test_odd_names_are_kept_and_unsafe_characters_escaped(system: System) -> None:
    def leave(folder: Path) -> None:
        for name in ("<script>", "报告 1.csv", "a\nb", "a%0Ab", "..\\x", os.fsdecode(b"\xb1\xa8"), "\n" * 100):
            (folder / name).touch()
        (folder / "/".join("d" * 40)).mkdir(parents=True)

    machine = system.machine()
    machine.ran("a", leave)
    machine.upload()
    skipped = dict.fromkeys(("%0A" * 100, "a%0Ab", "/".join("d" * 34)), "NAME")
    assert kept_and_skipped(system, "a") == (["%B1%A8", "..%5Cx", "<script>", "a%0Ab", "报告 1.csv"], skipped)


def test_paths_stay_inside_their_folder_and_fit_together() -> None:
    assert not any(map(is_path, ("", "/x", "../x", "a/../x", "a//b", "a/", ".", "a\\b", "a\0", "\udc80", "x" * 256)))
    assert fit_together(["a/b", "a.b", "ab", "a/c/d"])
    assert not fit_together(["a/b", "a.b", "a"])
    assert not fit_together(["a", "a"])


def test_files_beyond_a_limit_are_reported(make_system: MakeSystem, local_archive: Archive) -> None:
    system = make_system(local_archive, artifacts_size=10, artifacts_files=2)
    machine = system.machine()
    machine.ran("a", files(a=b"123456", b=b"12345", c=b"1234", **{f"d{n:03}": b"" for n in range(120)}))
    machine.upload()
    kept, skipped = kept_and_skipped(system, "a")
    assert (kept, skipped["b"], skipped["d000"], len(skipped)) == (["a", "c"], "TOO_LARGE", "TOO_MANY", 100)
    assert system.listed("a")["moreSkipped"] == 21


def test_a_full_spool_is_reported_and_has_room_again_after_the_upload(system: System) -> None:
    machine = system.machine()
    machine.start("small", largest=10)
    machine.ran("a", files(a=b"12345678"))
    assert "DTS_ARTIFACTS_SPOOL" in machine.ran("b", files(b=b"12345678", c=b"1")).error
    machine.upload()
    assert kept_and_skipped(system, "b") == (["c"], {"b": "NO_SPACE"})
    assert not machine.ran("c", files(b=b"12345678")).error


@pytest.mark.parametrize("fails", [False, True])
def test_a_file_with_a_secret_is_not_kept_and_the_task_fails(system: System, fails: bool) -> None:
    machine, secrets = system.machine(), {"db": "Blue$ky!27@home"}
    moved = b"." * 2_000_000 + b"Blue$ky!27@home"
    leave = files(a=b"." * 65_530 + b"Blue%24ky!27%40home", b=b"Blue$ky", c=b"!27@home", d=moved, e=b"last")
    result = machine.ran("a", leave, secrets=secrets, fails=fails)
    spooled = b"".join(tree(machine.home / "spool").values())
    machine.upload()
    assert (result.status, result.retryable, result.warnings) == ("FAILED", False, ())
    assert result.error.startswith("$TASK_ARTIFACTS/a was not kept: it contains a secret of this task")
    assert kept_and_skipped(system, "a") == (list("bce"), {"a": "SECRET", "d": "SECRET"})
    assert spooled.startswith(b"Blue$ky!27@homelast{")
    assert len(spooled) < 2000


def test_a_secret_is_found_in_the_encoding_that_a_byte_order_mark_names(system: System) -> None:
    line = "\ufeffpassword: Blue$ky!27\n"
    marked = {name: line.encode(name) for name in ("utf-16-le", "utf-16-be", "utf-32-le")}
    machine = system.machine()
    machine.ran("a", files(a=b"plain", z="harmless".encode("utf-16"), **marked), secrets={"db": "Blue$ky!27"})
    machine.upload()
    assert kept_and_skipped(system, "a") == (["a", "z"], dict.fromkeys(marked, "SECRET"))


def test_a_secret_in_a_name_is_masked_also_if_the_file_is_not_kept(system: System) -> None:
    def leave(folder: Path) -> None:
        (folder / "0-hunter\\two").symlink_to("nowhere")
        (folder / "key").mkdir()
        for name in ("a-hunter\\two.sql", "b-hunter\\two", "b-other-value", "key/with-slash"):
            (folder / name).touch()

    machine = system.machine()
    result = machine.ran("a", leave, secrets={"a": "hunter\\two", "b": "other-value", "c": "key/with-slash"})
    machine.upload()
    assert kept_and_skipped(system, "a") == (["a-***.sql", "b-***", "***"], {"0-***": "LINK", "b-***": "NAME"})
    assert result.error.startswith("$TASK_ARTIFACTS/0-*** was not kept")


def test_a_file_that_shares_only_the_frame_of_a_secret_is_kept(system: System) -> None:
    key = "MIIEvQIBADANBgkqhkiG9w0BAQEFAASC"
    secret = f"apiVersion: v1\ntoken: Blue$ky!27\n-----BEGIN CERTIFICATE-----\n{key}\n-----END CERTIFICATE-----\n"
    leave = files(manifest=b"apiVersion: v1\n-----BEGIN CERTIFICATE-----\n", key=key.encode(), token=b"Blue$ky!27")
    machine = system.machine()
    machine.ran("a", leave, secrets={"config": secret})
    machine.upload()
    assert kept_and_skipped(system, "a") == (["manifest"], {"key": "SECRET", "token": "SECRET"})


def test_the_warning_of_an_older_agent_about_a_secret_fails_the_task(system: System) -> None:
    agent = system.machine().agent
    agent.end(agent.running("a"), warnings=[{"kind": "secret-in-artifact", "message": "change the secret"}])
    result = system.task("a").result
    assert result
    assert (result.status, result.error) == ("FAILED", "change the secret")


def test_a_spool_that_cannot_be_written_fails_the_task(system: System) -> None:
    machine = system.machine()
    machine.home.mkdir()
    (machine.home / "spool").touch()
    result = machine.ran("a", files(a=b"1"))
    assert (result.status, result.has_artifacts) == ("FAILED", False)
    assert "can't write to its spool" in result.error
