"""After a lost answer, following the API's advice starts nothing twice."""

from itertools import chain, repeat

import pytest

from tests.stage4.api.conftest import ApiBackend, ApiClient
from tests.tools.cli.test_lost_answers import AWAY, LOST, fail

TASKS, WORKFLOWS = "/api/v1/tasks", "/api/v1/workflows"


def test_a_server_that_is_away_after_a_lost_answer_may_have_the_task(api: ApiClient, backend: ApiBackend) -> None:
    with pytest.MonkeyPatch.context() as patch:
        fail(patch, "submit", chain([LOST], repeat(AWAY)))
        lost = api("POST", TASKS, {"content": "pay"})
    assert lost.code == "UNANSWERED"
    assert api("POST", TASKS, {"content": "pay", "taskId": lost.json["taskId"]}).status == 200
    assert len(backend.store.page().tasks) == 1


def test_a_task_with_a_request_id_is_submitted_again_with_that(api: ApiClient) -> None:
    api.submit("pay", requestId="r")
    with pytest.MonkeyPatch.context() as patch:
        fail(patch, "submit", repeat(LOST))
        lost = api("POST", TASKS, {"content": "pay", "requestId": "r"})
    assert lost.json["detail"].endswith("submit it again with the same requestId")


def test_the_ids_of_a_batch_are_in_the_places_of_their_tasks(api: ApiClient, backend: ApiBackend) -> None:
    tasks = [{"content": ""}, {"content": "pay"}, {"content": "ship"}]
    with pytest.MonkeyPatch.context() as patch:
        fail(patch, "submit", repeat(LOST))
        ids = api("POST", f"{TASKS}:batch", {"tasks": tasks}).json["taskIds"]
    again = [task | {"taskId": task_id} for task, task_id in zip(tasks, ids, strict=True)]
    assert [one["status"] for one in api("POST", f"{TASKS}:batch", {"tasks": again}).json["results"]][1:] == [200, 200]
    assert len(backend.store.page().tasks) == 2


def test_a_stored_workflow_is_never_reported_as_not_done(api: ApiClient, backend: ApiBackend) -> None:
    backend.agent()
    workflow = {"tasks": {"clean": {"content": "true", "onEach": True}}}
    with pytest.MonkeyPatch.context() as patch:
        fail(patch, "members", repeat(AWAY))
        lost = api("POST", WORKFLOWS, workflow)
    assert lost.code == "UNANSWERED"
    assert api("POST", WORKFLOWS, workflow | {"workflowId": lost.json["workflowId"]}).status == 200
