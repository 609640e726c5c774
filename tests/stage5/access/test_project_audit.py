"""Each entry of the audit log belongs to the project of what was changed."""

from typing import Any

from common.features.audit.entry import AuditEntry, AuditQuery
from common.features.upgrades.versions import STAGE_5_FEATURES
from common.store.tasks import TaskStore
from common.text.timestamps import from_seconds
from stage5_ops.system.confinement.audit import page_of_projects
from tests.stage5.access.tokens.conftest import PATH, admin, api, ask, backend, make_api, managers
from tests.stage5.access.tokens.test_api import create
from tests.stage5.access.tokens.test_projects import lead
from tests.stage5.console.conftest import ConsoleApp, ConsoleBackend
from tests.stage5.projects import add_projects

__all__ = ["admin", "api", "backend", "lead", "make_api", "managers"]


def read(api: ConsoleApp, secret: str, query: str = "") -> list[str]:
    entries = ask(api, secret, path=f"/api/v1/audit?{query}").json["entries"]
    return [" ".join([entry["verb"], *entry["ids"]]) for entry in reversed(entries)]


def all_pages(store: TaskStore, projects: str, **query: Any) -> list[str]:
    """Return the first id of each entry, oldest first."""
    ids, cursor = list[str](), ""
    while True:
        found, cursor = page_of_projects(store, projects.split(), AuditQuery(**query), 3, cursor)
        ids += [entry["ids"][0] for entry in found]
        if not cursor:
            return ids[::-1]


def test_a_team_sees_what_the_servers_admin_changed_of_theirs(
    api: ConsoleApp, admin: str, lead: str, backend: ConsoleBackend
) -> None:
    backend.redis.sadd(backend.keys.used_features, *STAGE_5_FEATURES)
    for project in ("billing", "shop", "default"):
        ask(api, admin, "POST", "/api/v1/tasks", taskId=f"{project}-1", content="true", project=project)
        ask(api, admin, "PUT", f"/api/v1/jobs/{project}-job", task={"content": "true"})
        create(api, admin, f"for{project}", projects=[project])
        ask(api, admin, "DELETE", f"{PATH}/for{project}")
    create(api, admin, "billing-both", projects=["billing", "shop"])
    backend.service.cancel(["shop-1", "billing-1", "default-1"], "cli")
    assert (
        read(api, lead)
        == read(api, admin, "project=billing")
        == [
            *("token.create lead", "task.submit billing-1", "job.put billing-job"),
            *("token.create forbilling", "token.revoke forbilling", "task.cancel billing-1"),
        ]
    )
    assert (read(api, lead, "id=shop-1"), len(read(api, admin, "verb=task.cancel"))) == ([], 3)
    assert read(api, admin, "verb=task.cancel&project=default") == ["task.cancel default-1"]


def test_joins_loans_hooks_and_uses_of_secrets_have_their_project(
    api: ConsoleApp, admin: str, lead: str, backend: ConsoleBackend
) -> None:
    token_id = ask(api, lead, "POST", "/api/v1/join-tokens", uses=1).json["tokenId"]
    ask(api, admin, "DELETE", f"/api/v1/join-tokens/{token_id}")
    backend.redis.hset(backend.keys.agent_projects, "db1", '{"owner": "billing"}')
    lines = ["agent.join db1 0f", "agent.share db1 shop", "secret.use shop-like 1 billing-db", "job.run billing-job r"]
    lines += ["problem.silence billing/agent-lost:db1"]
    backend.store.audit([AuditEntry(verb, ids) for verb, *ids in map(str.split, [*lines, "agent.drain billing-1"])])
    backend.store.audit([AuditEntry("refused", ["billing-job"], tried="POST /hooks/<jobId>")])
    joins = [f"join-token.{verb} {token_id}" for verb in ("create", "revoke")]
    assert read(api, lead)[1:] == [*joins, *lines, "refused billing-job"]
    assert all_pages(backend.store, "shop") == ["db1"]


def test_a_team_sees_the_refusals_of_its_own_tokens(api: ConsoleApp, admin: str, lead: str) -> None:
    for secret in (create(api, lead), create(api, admin, projects=["shop"]), "unknown", lead):
        assert ask(api, secret, path=f"{PATH}?project=shop").status_code in (401, 403)
    api.app.refusals.close()
    entries = ask(api, lead, path="/api/v1/audit?verb=refused").json["entries"]
    assert [entry["user"] for entry in entries] == ["lead", "ci@billing"]


def test_pages_of_several_projects_lose_nothing_until_the_log_is_trimmed(backend: ConsoleBackend) -> None:
    store, names = backend.store, [f"{project}-{number}" for number, project in enumerate("aabcbbbbacaab" * 2)]
    add_projects(store, "a", "b", "c")
    store.audit([AuditEntry("job.put", [name]) for name in names])
    assert all_pages(store, "a b") == [name for name in names if name[0] != "c"]
    store.redis.xtrim(store.keys.audit, 2, approximate=False)
    assert all_pages(store, "a") == ["a-24"]
    store.audit([AuditEntry("job.put", ["a-new"])])
    assert store.redis.xlen("project:a:audit") == 2
    add_projects(store, "a", since=from_seconds(store.now() + 1))
    assert all_pages(store, "a", since="2020-01-01T00:00:00Z") == []
