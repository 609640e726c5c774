"""Files in the API, the client and the console."""

import hashlib
import html
import re
from collections.abc import Iterator
from pathlib import Path

import pytest
import urllib3

from common.features.workflows.workflow import Workflow
from dts_client import Rejected, Unavailable
from dts_client.artifacts import save_files
from dts_client.http import Document, Refused
from stage5_ops.history.artifacts.operations import StoreArtifacts
from tests.stage5.history.artifacts.conftest import System, files, tree
from tests.stage5.history.artifacts.test_transfers import LARGE
from tests.stage5.projects import runner_service

ODD = {"<script>.html": b"<script>", "eu/2026/报告 #1?.csv": "一".encode(), '50% "x"': b"", "large": LARGE}


def odd(folder: Path) -> None:
    (folder / "eu/2026").mkdir(parents=True)
    files(**ODD, **{"a\nb": b"1"})(folder)
    (folder / "link").symlink_to("large")


@pytest.mark.long
def test_files_with_odd_names_are_saved_by_the_client_and_linked_in_the_console(system: System, tmp_path: Path) -> None:
    machine, client = system.machine(), system.serve()
    machine.ran("a", odd)
    machine.uploader.step()
    session = {"Cookie": "=".join(system.api.admin_cookie())}
    with urllib3.PoolManager(headers=session) as pool:
        for language, words in (("en", "still uploading"), ("zh-CN", "正在上传")):
            page = pool.request("GET", f"{system.url}/tasks/a", headers=session | {"Accept-Language": language})
            assert words in page.data.decode()
        with pytest.raises(Refused, match="still uploading"):
            list(client.read_artifact("a", "large"))
        machine.upload()
        client.download_artifacts("a", tmp_path / "out")
        assert tree(tmp_path / "out") == ODD | {"a%0Ab": b"1"}
        text = pool.request("GET", f"{system.url}/tasks/a").data.decode()
        assert ("<script>.html" in text, "It is a symbolic link" in text) == (False, True)
        links = re.findall(r'href="(/tasks/a/artifacts/[^"]+)"', text)
        answers = [pool.request("GET", system.url + html.unescape(link)) for link in links]
    assert sorted(one.data for one in answers) == sorted([*ODD.values(), b"1"])
    for answer in answers:
        assert answer.headers["Content-Disposition"].startswith("attachment; ")
        assert answer.headers["Content-Type"] == "application/octet-stream"
        assert answer.headers["X-Content-Type-Options"] == "nosniff"


@pytest.mark.long
def test_earlier_attempts_keep_their_files_and_unknown_things_are_not_found(system: System) -> None:
    machine, client = system.machine(), system.serve()
    machine.ran("a", files(out=b"first"), fails=True, retries=1, retry_delay=0)
    machine.ran("a", files(out=b"second"), retries=1, retry_delay=0)
    machine.upload()
    assert [b"".join(client.read_artifact("a", "out", attempt)) for attempt in (1, 0)] == [b"first", b"second"]
    assert client.artifacts("a")["attempts"] == [1, 2]
    for task_id, attempt, error in (("none", 0, "no task"), ("a", 3, "no attempt 3")):
        with pytest.raises(Refused, match=error):
            client.artifacts(task_id, attempt)
    for path, status in (("other", 404), ("../log", 404), ("..%2Flog", 400), ("a%0Ab", 400)):
        assert system.api.test_client().get(f"/api/v1/tasks/a/artifacts/{path}").status_code == status


@pytest.mark.long
def test_slashes_may_be_escaped_in_the_path_of_a_file_but_not_before_it(system: System) -> None:
    def nested(folder: Path) -> None:
        (folder / "eu").mkdir()
        (folder / "eu/out").write_bytes(b"1")

    machine = system.machine()
    system.serve()
    machine.ran("a", nested)
    machine.upload()
    get = system.api.test_client().get
    assert get("/api/v1/tasks/a/artifacts/eu%2Fout").data == b"1"
    for path in ("a%2Fartifacts/eu/out", "a/artifacts%2Feu/out", "a/artifacts/eu%2f%2e%2e%2fx", "a/artifacts/eu%5Cout"):
        assert get(f"/api/v1/tasks/{path}").status_code == 400


@pytest.mark.long
def test_a_damaged_or_missing_file_is_never_saved(system: System, tmp_path: Path) -> None:
    machine, client = system.machine(), system.serve()
    machine.ran("a", files(large=LARGE))
    machine.upload()
    assert system.archive
    objects = system.archive.objects
    first, _, last, _ = sorted(one.name for one in objects.list())
    objects.put(last, b"wrong")
    with pytest.raises(Unavailable, match="download was interrupted"):
        client.download_artifacts("a", tmp_path / "out")
    assert tree(tmp_path / "out") == {}
    objects.delete([first])
    answer = system.api.test_client().get("/api/v1/tasks/a/artifacts/large")
    assert (answer.status_code, "restore it from a backup" in answer.text) == (503, True)


@pytest.mark.long
def test_the_page_of_a_workflow_links_the_files_of_its_tasks(system: System) -> None:
    machine, _ = system.machine(), system.serve()
    system.service.submit_workflow("w", Workflow.of({"tasks": {"a": {"content": "true"}}}), "test")
    machine.ran("w.a", files(**{f"f{number:02}": b"12" for number in range(12)}))
    machine.upload()
    text = system.api.test_client().get("/workflows/w").text.partition('id="run-files"')[2]
    assert (text.count('href="/tasks/w.a/artifacts/f'), "2 more" in text) == (10, True)


@pytest.mark.long
def test_a_runner_reads_only_the_files_of_its_own_jobs(system: System) -> None:
    machine = system.machine()
    for task_id, job in (("own", "report"), ("foreign", "payroll")):
        machine.ran(task_id, files(a=b"1"))
        system.redis.hset(system.store.keys.task(task_id), "job", job)
    machine.upload()
    runner = StoreArtifacts.on(runner_service(system.service, "sales", ["report*"]))
    assert [one["taskId"] for one in runner.artifacts_of(["own", "foreign"])] == ["own"]
    for task_id, allowed in (("own", True), ("foreign", False)):
        seen = (runner.artifacts(task_id), runner.artifact(task_id, "a"), runner.artifact_data(task_id, 1, 0, 1))
        assert list(map(bool, seen)) == [allowed] * 3


class Source:
    """A server that lists any paths."""

    def __init__(self, *paths: str) -> None:
        self._paths, self.sent = paths, list[str]()

    def files(self, task_id: str, attempt: int) -> Document:
        file = {"size": 3, "sha256": hashlib.sha256(b"new").hexdigest(), "state": "complete"}
        return {"taskId": task_id, "attempt": attempt, "files": [file | {"path": path} for path in self._paths]}

    def read(self, task_id: str, path: str, attempt: int) -> Iterator[bytes]:
        self.sent.append(path)
        yield b"new"

    def save(self, folder: Path, *, overwrite: bool = False) -> Source:
        save_files(self, self.files("a", 1), folder, overwrite=overwrite)
        return self


@pytest.mark.long
def test_the_client_never_writes_outside_its_directory(tmp_path: Path) -> None:
    (out := tmp_path / "out").mkdir()
    (out / "up").symlink_to(tmp_path)
    (out / "link").symlink_to(tmp_path / "target")
    for path in ("../x", f"{tmp_path}/x", "a/../../x", "..\\x", "up/x"):
        with pytest.raises((Rejected, NotADirectoryError)):
            Source("fine", path).save(out, overwrite=True)
    Source("link").save(out, overwrite=True)
    assert [one.name for one in tmp_path.iterdir()] == ["out"]
    assert sorted(one.name for one in out.iterdir()) == ["link", "up"]


def test_the_client_replaces_a_file_only_if_asked_and_skips_equal_ones(tmp_path: Path) -> None:
    files(same=b"new", other=b"old")(tmp_path)
    with pytest.raises(FileExistsError, match="other exists already"):
        Source("added", "other", "same").save(tmp_path)
    assert tree(tmp_path) == {"same": b"new", "other": b"old"}
    assert Source("added", "other", "same").save(tmp_path, overwrite=True).sent == ["added", "other"]
    assert tree(tmp_path) == dict.fromkeys(("added", "other", "same"), b"new")


@pytest.mark.long
def test_the_client_takes_a_task_in_place_of_its_id(system: System) -> None:
    machine, client = system.machine(), system.serve()
    machine.ran("a", files(out=b"1"))
    machine.upload()
    task = client.task("a")
    for name in ("get", "wait", "result_of", "log", "history", "artifacts", "cancel", "retry"):
        assert getattr(client, name)(task) == getattr(client, name)("a")
    assert client.cancel([task]) == client.cancel(["a"])
    with pytest.raises(TypeError, match="a task or its id, not int"):
        client.wait(17)  # type: ignore[arg-type]
