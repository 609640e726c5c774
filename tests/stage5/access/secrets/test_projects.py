"""A secret stays in its project, whatever its `anyTask` and its job patterns say."""

import json
from typing import Any

import pytest

from common.domain.errors import Rejected
from common.features.queries.overview import AGENT_LABEL
from common.store.leases import Leases
from stage5_ops.access.secrets import store
from stage5_ops.access.secrets.operations import StoreSecrets
from stage5_ops.access.secrets.placement import SecretLabels
from stage5_ops.access.secrets.vault import Vault
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.operations import StoreJobs
from stage5_ops.automation.webhooks.hook_secret import reveal
from tests.stage5.access.secrets.conftest import BOOT, VALUE, Manager
from tests.stage5.projects import add_projects, member


@pytest.fixture(autouse=True)
def _projects(backend: Manager) -> None:
    add_projects(backend.store, "billing", "shop")
    for name in ("db", "billing-db", "shop-db"):
        backend.put(name)


def give_machine(backend: Manager, project: str) -> None:
    Leases(backend.redis, backend.keys).take("db1", BOOT, 600, {"slots": 1, "joined": 1})
    backend.redis.hset(backend.keys.agent_projects, "db1", json.dumps({"owner": project}))


def test_a_project_lists_only_its_secrets(backend: Manager) -> None:
    for project, shown in (("billing", ("billing-db", "billing")), ("default", ("db", None))):
        listed = StoreSecrets.on(member(backend.service, **{project: "operator"})).list_secrets()["secrets"]
        assert [(secret["name"], secret.get("project")) for secret in listed] == [shown]


@pytest.mark.parametrize("role", ["admin", "operator"])
@pytest.mark.parametrize(
    "fields",
    [
        {"task": {"content": "true", "secrets": {"DB": "NAME"}}},
        {"task": {"content": "true", "notify": "secret:NAME"}},
        {"task": {"content": "true"}, "hook": {"secret": "NAME"}},
    ],
)
def test_a_job_is_refused_alike_for_foreign_and_missing_secrets(backend: Manager, fields: Any, role: str) -> None:
    jobs, errors = StoreJobs.on(member(backend.service, billing=role)), set()
    for name in ("db", "shop-db", "shop-none", "none"):
        with pytest.raises(Rejected, match="begins with billing-") as refused:
            jobs.put_job("billing-a", Job.parse(json.dumps(fields).replace("NAME", name)), "ann", admin=True)
        errors.add(str(refused.value).replace(name, ""))
    assert len(errors) == 1


@pytest.mark.parametrize(("project", "name"), [("billing", "db"), ("billing", "shop-db"), ("default", "shop-db")])
def test_not_even_an_admin_of_the_server_uses_a_foreign_secret(backend: Manager, project: str, name: str) -> None:
    refusal = f"no secret {name} in the project {project}"
    for fields in ({"secrets": {"DB": name}}, {"notify": f"secret:{name}"}):
        with pytest.raises(Rejected, match=refusal):
            backend.submit("billing-1", project=project, **fields)
    with pytest.raises(Rejected, match=refusal):
        Vault(backend.store).receivers([name], "", by="m1", project=project)
    with pytest.raises(Rejected, match=refusal):
        reveal(backend.store, f"{project}-a", name)


def test_a_project_uses_its_own_secret(backend: Manager) -> None:
    give_machine(backend, "billing")
    assert backend.start(backend.submit("billing-1", project="billing", secrets={"DB": "billing-db"}))
    assert reveal(backend.store, "billing-a", "billing-db") == VALUE


def test_the_start_gate_refuses_a_secret_that_was_adopted_while_the_task_waited(backend: Manager) -> None:
    backend.put("web-db", anyTask=True, labels={"role": "db"})
    backend.submit("a", secrets={"DB": "web-db"})
    add_projects(backend.store, "web")
    assert SecretLabels(backend.store)(backend.store.summaries(["a"])) == {}
    assert backend.start("a", role="db") is None
    assert "no secret web-db in the project default" in backend.error("a")


def test_a_foreign_job_that_mentions_a_secret_does_not_keep_it(backend: Manager) -> None:
    StoreJobs.on(backend.service).put_job("shop-a", Job.of({"task": {"content": "secret:billing-db"}}), "ann")
    removal = StoreSecrets.on(member(backend.service, billing="admin")).remove_secret("billing-db", False, "bob")
    assert removal == {"name": "billing-db", "removed": True, "jobs": [], "schedules": []}


def test_a_pattern_outside_the_project_gets_a_warning(backend: Manager) -> None:
    stored = backend.put("billing-x", jobs=["*", "bill*", "billing-*", "billing-a", "export", "shop-*"])
    assert [warning["message"].split()[0] for warning in stored["warnings"]] == ["export", "shop-*"]


def test_a_foreign_machine_is_unknown_to_a_secret(backend: Manager) -> None:
    give_machine(backend, "shop")
    assert backend.put("shop-db", labels={AGENT_LABEL: "db1"})["project"] == "shop"
    with pytest.raises(Rejected, match="no agent is named db1"):
        backend.put("billing-db", labels={AGENT_LABEL: "db1"})


def test_each_project_has_its_own_limit_of_secrets(backend: Manager, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(store, "MAX_SECRETS", 2)
    for prefix in ("shop-", "billing-", "web-"):
        assert backend.put(f"{prefix}second")["created"]
        with pytest.raises(Rejected, match="secrets already"):
            backend.put(f"{prefix}third")
