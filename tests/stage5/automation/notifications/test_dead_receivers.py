"""A receiver that can never work is refused when it is written, so it can't replace the team's chat."""

import socket
import threading
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from common.clock import SystemClock
from common.domain.errors import BadSetting, Rejected
from common.domain.task import Submission
from common.features.schedules.schedule import Schedule
from common.features.workflows.workflow import Workflow
from common.service.store_service import StoreService
from common.settings import Settings
from stage5_ops.access.secrets.models import SecretChange
from stage5_ops.access.secrets.operations import StoreSecrets
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.operations import StoreJobs
from stage5_ops.automation.notifications import dead_receivers
from stage5_ops.automation.notifications.dead_receivers import DeadReceivers
from stage5_ops.system.projects.operations import StoreProjects
from tests.stage5.access.secrets.conftest import add_keyring, key_file
from tests.stage5.automation.notifications.conftest import NotificationHarness

PRIVATE = "https://10.1.2.3/hook"
PUBLIC = "https://93.184.216.34/hook"
"""These tests send nothing."""
TASK = {"content": "true"}


def set_secret(service: StoreService, name: str, value: str) -> None:
    StoreSecrets.on(service).put_secret(name, SecretChange.of({"value": value, "anyTask": True}), "ann")


def put_job(service: StoreService, url: str) -> None:
    StoreJobs.on(service).put_job("backup", Job.of({"task": TASK, "notify": url}), "ann", admin=True)


WRITES: dict[str, Callable[[StoreService, str], object]] = {
    "task": lambda service, url: service.submit_all([Submission.of(**TASK, notify=url)], "ann"),
    "step": lambda service, url: service.submit_workflow(
        "w", Workflow.of({"tasks": {"a": TASK | {"notify": url}}}), "ann"
    ),
    "schedule": lambda service, url: service.put_schedule(
        "hourly", Schedule.of({"every": "1h", "task": TASK, "notify": url}), "ann"
    ),
    "job": put_job,
    "project": lambda service, url: StoreProjects.on(service).add_project("shop", {"notify": url}, "ann"),
    "chat": lambda service, url: set_secret(service, "dts.chat", url),
}


def start(harness: NotificationHarness, **settings: Any) -> None:
    """Let the task-manager have these settings."""
    harness.store.dead_receivers = DeadReceivers(harness.store, Settings.load({}, **settings), SystemClock())


@pytest.fixture
def service(harness: NotificationHarness, tmp_path: Path) -> StoreService:
    add_keyring(harness.store, key_file(tmp_path / "keys"))
    start(harness)
    return harness.service


def resolve_with(monkeypatch: pytest.MonkeyPatch, address: Callable[[], str]) -> None:
    monkeypatch.setattr(socket, "getaddrinfo", lambda *_, **__: [(0, 0, 0, "", (address(), 443))])


@pytest.mark.parametrize("write", WRITES)
@pytest.mark.parametrize(
    ("url", "cause"),
    [
        (PRIVATE, "10.1.2.3 has a private address"),
        ("mailto:ops@example.com", "DTS_SMTP_URL is not set"),
        ("https://api.telegram.org/bot1:a/sendMessage", "has no chat_id"),
    ],
)
def test_it_is_refused_with_the_cause(service: StoreService, write: str, url: str, cause: str) -> None:
    with pytest.raises(Rejected, match=cause):
        WRITES[write](service, url)
    WRITES[write](service, PUBLIC)


def test_the_settings_that_the_errors_name_make_it_acceptable(
    harness: NotificationHarness, service: StoreService
) -> None:
    start(harness, notify_networks=("10.1.0.0/16",), smtp_url="smtp://mail.example.com")
    for url in (PRIVATE, "mailto:ops@example.com"):
        put_job(service, url)
        assert url in str(StoreJobs.on(service).job("backup"))


def test_a_name_with_a_private_address_is_refused(service: StoreService, monkeypatch: pytest.MonkeyPatch) -> None:
    resolve_with(monkeypatch, lambda: "10.1.2.3")
    with pytest.raises(Rejected, match=r"chat\.example\.com has a private address"):
        put_job(service, "mattermost+https://chat.example.com/hooks/a")


def test_a_silent_name_server_keeps_no_job_from_being_stored(
    service: StoreService, monkeypatch: pytest.MonkeyPatch
) -> None:
    answers = threading.Event()
    resolve_with(monkeypatch, lambda: "10.1.2.3" if answers.wait(30) else "")
    monkeypatch.setattr(dead_receivers, "LOOK_UP_WITHIN", 0.01)
    put_job(service, "https://chat.example.com/hooks/a")
    answers.set()
    assert StoreJobs.on(service).job("backup")


def test_a_secret_is_checked_whether_it_or_the_job_comes_first(service: StoreService) -> None:
    set_secret(service, "ops", PRIVATE)
    with pytest.raises(Rejected, match="private address"):
        put_job(service, "secret:ops")

    set_secret(service, "ops", PUBLIC)
    put_job(service, "secret:ops")
    with pytest.raises(Rejected, match="private address"):
        set_secret(service, "ops", PRIVATE)
    with pytest.raises(Rejected, match="its first line is not a URL"):
        set_secret(service, "ops", "a password")


def test_a_stored_job_still_runs(harness: NotificationHarness, service: StoreService) -> None:
    start(harness, notify_networks=("10.1.0.0/16",))
    put_job(service, PRIVATE)
    start(harness)
    assert StoreJobs.on(service).run_job("backup", {}, "ann")["answer"] == "OK"


@pytest.mark.parametrize("url", [PRIVATE, f"{PUBLIC},mailto:ops@example.com"])
def test_a_server_does_not_start_with_it_as_the_default(harness: NotificationHarness, url: str) -> None:
    with pytest.raises(BadSetting, match=r"DTS_NOTIFY_URL: receiver \d can get no messages"):
        start(harness, notify_url=url)
