"""Conditional requests: ETags, and answers that wait for a change."""

import threading
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor

import pytest

from common.features.queries.reader import Progress
from common.service.store_service import StoreService
from dts_tools.lab.until import until
from stage4_api.api.app import WAITING_REQUESTS_PER_THREAD
from stage4_api.api.handling import task_watcher
from tests.stage4.api.conftest import ApiBackend, ApiClient, ApiResponse, MakeApi

TASKS = "/api/v1/tasks"


class CountingService(StoreService):
    """Records how many tasks each read asks for."""

    def __init__(self, backend: ApiBackend) -> None:
        super().__init__(backend.store, backend.service._ids)
        self.sizes: list[int] = []

    def progress(self, task_ids: Sequence[str]) -> list[Progress | None]:
        self.sizes.append(len(task_ids))
        return super().progress(task_ids)


@pytest.fixture
def waits(api: ApiClient, monkeypatch: pytest.MonkeyPatch) -> list[float]:
    """The seconds that requests wait for a change. They pass only on the API's clock, and nothing changes."""
    waited: list[float] = []

    def wait(_task_id: str, known: Progress, seconds: float) -> Progress:
        waited.append(seconds)
        return known

    monkeypatch.setattr(api.app.context.watcher, "wait", wait)
    monkeypatch.setattr(api.app.context.watcher, "wait_for_end", lambda _, seconds: waited.append(seconds))
    monkeypatch.setattr(api.app.context.clock, "monotonic", lambda: sum(waited))
    return waited


def test_an_unchanged_task_is_not_sent_again(api: ApiClient, backend: ApiBackend) -> None:
    task_id = api.submit()
    first = api("GET", f"{TASKS}/{task_id}")
    tag = first.headers["ETag"]
    for known in (tag, f'"other", {tag}', f"W/{tag}", "*"):
        same = api("GET", f"{TASKS}/{task_id}", headers={"If-None-Match": known})
        assert (same.status, same.body, same.headers["ETag"]) == (304, b"", tag)
    backend.run(task_id)
    changed = api("GET", f"{TASKS}/{task_id}", headers={"If-None-Match": tag})
    assert (changed.status, changed.json["status"]) == (200, "RUNNING")


def test_an_answer_waits_until_the_task_has_changed(api: ApiClient, backend: ApiBackend) -> None:
    task_id = api.submit()
    tag = api("GET", f"{TASKS}/{task_id}").headers["ETag"]
    with ThreadPoolExecutor() as pool:
        asked = pool.submit(
            api, "GET", f"{TASKS}/{task_id}", headers={"If-None-Match": tag, "Prefer": "respond-async, wait=30"}
        )
        until(lambda: api.app.context.watcher._waiting)
        backend.run(task_id)
        answer = asked.result(timeout=20)
    # An intermediate status may be returned.
    assert (answer.status, answer.json["status"]) in ((200, "SCHEDULED"), (200, "RUNNING"))
    assert answer.headers["Preference-Applied"] == "wait=30"


def test_without_an_etag_the_answer_waits_for_the_end_of_the_task(api: ApiClient, backend: ApiBackend) -> None:
    task_id = api.submit()
    with ThreadPoolExecutor() as pool:
        asked = pool.submit(api, "GET", f"{TASKS}/{task_id}", headers={"Prefer": "wait=30"})
        until(lambda: api.app.context.watcher._waiting)
        held = backend.run(task_id)
        backend.ends(held, None, "done")
        assert asked.result(timeout=20).json["status"] == "SUCCESS"


def test_the_answer_about_an_ended_task_does_not_wait(api: ApiClient, backend: ApiBackend, waits: list[float]) -> None:
    task_id = api.submit()
    backend.ends(backend.run(task_id))
    assert api("GET", f"{TASKS}/{task_id}", headers={"Prefer": "wait=30"}).json["status"] == "SUCCESS"
    assert waits == []


def test_without_a_change_the_answer_comes_after_the_given_time(api: ApiClient, waits: list[float]) -> None:
    task_id = api.submit()
    tag = api("GET", f"{TASKS}/{task_id}").headers["ETag"]
    answer = api("GET", f"{TASKS}/{task_id}", headers={"If-None-Match": tag, "Prefer": "wait=20"})
    assert answer.status == 304
    assert sum(waits) == 20


@pytest.mark.parametrize("prefer", ["wait=0", "wait=soon", "return=minimal", "wait=-1", "", "waiter=5", "wait"])
def test_an_invalid_preference_is_ignored(api: ApiClient, prefer: str) -> None:
    answer = api("GET", f"{TASKS}/{api.submit()}", headers={"Prefer": prefer})
    assert answer.status == 200
    assert "Preference-Applied" not in answer.headers


@pytest.mark.long
def test_a_hundred_waiting_requests_cause_one_read(
    make_api: MakeApi, backend: ApiBackend, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(task_watcher, "POLL_INTERVAL_WITH_HINTS", 0.1)
    service = CountingService(backend)
    api = make_api(service)
    tasks = [api.submit() for _ in range(100)]
    with ThreadPoolExecutor(100) as pool:

        def ask(task_id: str) -> ApiResponse:
            return api("GET", f"{TASKS}/{task_id}", headers={"Prefer": "wait=30"})

        asked = [pool.submit(ask, task_id) for task_id in tasks]
        until(lambda: service.sizes[-2:] == [100, 100])
        looks = len(service.sizes)
        until(lambda: len(service.sizes) > looks + 3)
        assert set(service.sizes[looks:]) == {100}
        backend.store.cancel(tasks, "tester")
        assert {one.result(timeout=20).json["status"] for one in asked} == {"CANCELLED"}
    assert not api.app.context.watcher._waiting


def test_when_the_process_stops_waiting_requests_are_answered_at_once(api: ApiClient) -> None:
    task_id = api.submit()
    threads = threading.active_count()
    with ThreadPoolExecutor() as pool:
        asked = pool.submit(api, "GET", f"{TASKS}/{task_id}", headers={"Prefer": "wait=60"})
        until(lambda: api.app.context.watcher._waiting)
        api.app.stop()
        assert asked.result(timeout=20).json["status"] == "PENDING"
    until(lambda: threading.active_count() <= threads)
    assert api("GET", f"{TASKS}/{task_id}", headers={"Prefer": "wait=60"}).status == 200
    assert api("GET", "/readyz").code == "NOT_READY"
    assert api("GET", "/healthz").status == 200


def test_waiting_requests_leave_threads_for_others(make_api: MakeApi) -> None:
    api = make_api(api_threads=1)
    task_id = api.submit()
    with ThreadPoolExecutor(WAITING_REQUESTS_PER_THREAD) as pool:
        path, headers = f"{TASKS}/{task_id}", {"Prefer": "wait=30"}
        asked = [pool.submit(api, "GET", path, headers=headers) for _ in range(WAITING_REQUESTS_PER_THREAD)]
        until(lambda: len(api.app.context.watcher._waiting.get(task_id, ())) == WAITING_REQUESTS_PER_THREAD)
        assert api("GET", f"{TASKS}/{task_id}", headers={"Prefer": "wait=30"}).json["status"] == "PENDING"
        assert not any(one.done() for one in asked)
        assert api("DELETE", f"{TASKS}/{task_id}").status == 200
        assert {one.result(timeout=20).json["status"] for one in asked} == {"CANCELLED"}
    assert api.app.context.worker_slots._value == 1
    assert api.app.context.waiting_slots._value == WAITING_REQUESTS_PER_THREAD
