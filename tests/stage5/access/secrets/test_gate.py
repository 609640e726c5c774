"""Who gets a secret: the checks of submissions, the scheduler, and the start gate."""

import json
import pickle
from typing import Any

import pytest

from common.clock import SystemClock
from common.contracts import Candidate
from common.domain.errors import InvalidTask
from common.domain.ids import IdGenerator
from common.domain.status import Answer
from common.domain.task import Submission
from common.domain.tracing import Caller, called_by
from common.features.audit.entry import AuditQuery
from common.store.leases import Leases
from common.strategies.lookup import load_strategies
from stage2_zk.scheduler.tuning.placement import TunedPlacement
from stage5_ops.access.secrets.placement import SecretLabels
from tests.stage4.api.conftest import ApiClient
from tests.stage5.access.secrets.conftest import BOOT, VALUE, Manager

USES = {"secrets": {"PASSWORD": "db"}}
TASK = {"content": "true", **USES}


def uses(backend: Manager) -> list[tuple[Any, ...]]:
    return [(one["user"], *one["ids"]) for one in backend.service.audit_page(AuditQuery(verb="secret.use"))[0]]


def test_the_gate_gives_the_newest_value_and_audits_that(backend: Manager) -> None:
    backend.put("db", "the-old-value")
    backend.submit("t", secret_files={"FILE": "db"})
    backend.put("db")
    task = backend.start("t")
    assert task
    assert dict(task.secret_values) == {"db": VALUE}
    assert uses(backend) == [("db1", "t", "attempt:1", "db")]
    assert backend.secrets.list_secrets()["secrets"][0]["lastUsedAt"]
    assert VALUE not in f"{task!r} {task.secret_values} {backend.redis.hgetall('task:t')}"
    with pytest.raises(TypeError):
        pickle.dumps(task)


@pytest.mark.parametrize(
    ("change", "error"),
    [
        (None, "there is no secret db"),
        ({"anyTask": False, "jobs": ["*"]}, "the secret db is not for tasks outside of jobs"),
        ({"labels": {"role": "db"}}, "the secret db is only for agents with role=db, so db1 may not have it"),
    ],
)
def test_a_secret_that_is_withdrawn_after_the_submission_fails_the_task_by_name(
    backend: Manager, change: dict[str, Any] | None, error: str
) -> None:
    backend.put("db")
    backend.submit("t", retries=3, **USES)
    backend.put("db", None, **change) if change else backend.secrets.remove_secret("db", True, "me")
    assert backend.start("t", role="web") is None
    assert error in backend.error("t")
    assert not uses(backend)


def test_a_refused_task_does_not_stop_the_others_in_its_call(backend: Manager) -> None:
    # As a pushed message is stored: without any check.
    backend.store.submit([Submission.of(task_id="bad", **TASK)], "intake", IdGenerator(SystemClock()))
    attempts = [backend.assign("bad"), backend.assign(backend.submit("plain"))]
    assert [answer for answer, _ in backend.service.start(attempts, "db1", BOOT)] == [Answer.TERMINAL, Answer.OK]
    assert "there is no secret db; an admin can create it: dts secret set db --any-task" in backend.error("bad")


def test_a_request_that_others_can_read_gets_no_value(backend: Manager) -> None:
    backend.put("db")
    with called_by(Caller(exposed=True)):
        assert backend.start(backend.submit("t", **USES)) is None
        assert backend.start(backend.submit("plain"))
    assert "the secret db can't be sent to db1, because a connection on the way has no TLS" in backend.error("t")


def test_a_lost_answer_is_repeated_but_a_running_attempt_needs_its_secret_no_more(backend: Manager) -> None:
    backend.put("db")
    attempt = backend.assign(backend.submit("t", **USES))
    for expected in (Answer.OK, Answer.SAME):
        ((answer, task),) = backend.store.start([attempt], "db1", BOOT)
        assert (answer, task and task.secret_values["db"]) == (expected, VALUE)
    backend.secrets.remove_secret("db", False, "me")
    assert backend.service.confirm([attempt], "db1", BOOT) == [Answer.SAME]
    assert len(uses(backend)) == 2


@pytest.mark.parametrize(
    ("method", "path", "body"),
    [
        ("POST", "/api/v1/tasks", TASK),
        ("POST", "/api/v1/workflows", {"tasks": {"a": TASK}}),
        ("PUT", "/api/v1/schedules/s", {"every": "1h", "task": TASK}),
        ("PUT", "/api/v1/schedules/s", {"every": "1h", "workflow": {"tasks": {"a": TASK}}}),
    ],
)
def test_every_way_in_refuses_a_secret_that_is_missing_or_only_for_jobs(
    api: ApiClient, backend: Manager, method: str, path: str, body: dict[str, Any]
) -> None:
    assert "there is no secret db" in api(method, path, body).json["detail"]
    backend.put("db", jobs=["*"])
    assert "not for tasks outside of jobs" in api(method, path, body).json["detail"]
    backend.put("db", None, anyTask=True)
    assert api(method, path, body).status == 201


def test_only_runs_of_its_jobs_get_a_secret_also_when_they_are_retried(api: ApiClient, backend: Manager) -> None:
    backend.put("db", jobs=["report*"])
    for job in ("report-eu", "other"):
        assert api("PUT", f"/api/v1/jobs/{job}", {"task": TASK}).status == 201
    assert "the job other may not use the secret db" in api("POST", "/api/v1/jobs/other/runs", {}).json["detail"]
    run = api("POST", "/api/v1/jobs/report-eu/runs", {}).json["taskId"]
    backend.put("db", None, jobs=["other"])
    assert backend.start(run) is None
    assert "the job report-eu may not use the secret db" in api("POST", f"/api/v1/tasks/{run}/retry").json["detail"]
    backend.put("db", None, jobs=["report*"])
    assert api("POST", f"/api/v1/tasks/{run}/retry").status == 200
    task = backend.start(run)
    assert task
    assert task.secret_values["db"] == VALUE


def test_labels_that_no_agent_can_have_and_a_variable_that_is_set_twice_are_refused(backend: Manager) -> None:
    backend.put("db", anyTask=True, labels={"role": "db"})
    with pytest.raises(InvalidTask, match=r"only for agents with role=db, but .* needs role=web"):
        backend.submit("t", labels={"role": "web"}, **USES)
    with pytest.raises(InvalidTask, match="the variable PASSWORD is set twice"):
        backend.submit("t", env={"PASSWORD": "x"}, **USES)


def test_the_scheduler_chooses_only_agents_that_may_have_the_secret_and_says_why(backend: Manager) -> None:
    backend.put("db", anyTask=True, labels={"role": "db"})
    backend.submit("t", **USES)
    web, db = Candidate("a", "b", 4, labels={"role": "web"}), Candidate("z", "b", 4, labels={"role": "db"})

    def choose(*agents: Candidate) -> Any:
        store, strategies = backend.store, load_strategies({})
        placement = TunedPlacement(
            store, lambda: agents, strategies, "least-load", SystemClock(), add_required_labels=SecretLabels(store)
        )
        placement.refresh()
        return placement.choose_agents(store.ready_tasks())

    assert [one.agent for one in choose(web, db)[0]] == ["z"]
    given, (waiting,) = choose(web)
    assert not given
    assert json.loads(waiting.why)["because"].endswith("; the secret db is only for agents with role=db")


def test_a_label_in_a_lease_does_not_replace_the_name_of_the_agent(backend: Manager) -> None:
    only_db2 = {"dts.agent": "db2"}
    Leases(backend.redis, backend.keys).take("db2", "boot-2", 600, {})
    backend.put("db", anyTask=True, labels=only_db2)
    assert backend.start(backend.submit("t", **USES), **only_db2) is None
    assert "db1 may not have it" in backend.error("t")
