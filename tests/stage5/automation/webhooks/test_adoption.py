"""Deliveries outlive their job, so a later owner of its name must not see them."""

from common.domain.timestamps import from_seconds
from stage5_ops.automation.webhooks.operations import StoreHooks
from tests.stage4.api.conftest import ApiClient
from tests.stage5.access.secrets.conftest import Manager
from tests.stage5.automation.jobs.conftest import put
from tests.stage5.automation.webhooks.conftest import BUILD, HOOK, SECRET, push
from tests.stage5.projects import add_projects, member


def test_a_project_sees_only_the_deliveries_since_it_was_added(api: ApiClient, backend: Manager) -> None:
    add_projects(backend.store, "shop")
    backend.put("shop-hook", SECRET, jobs=["shop-*"])
    put(api, "shop-build", BUILD | {"hook": HOOK | {"secret": "shop-hook"}})
    run = push(api, job="shop-build").json["taskId"]
    hooks = StoreHooks.on(member(backend.service, shop="admin"))
    assert run in str(hooks.hook_deliveries("shop-build"))
    add_projects(backend.store, "shop", since=from_seconds(backend.store.now() + 1))
    assert run not in str(hooks.hook_deliveries("shop-build"))
