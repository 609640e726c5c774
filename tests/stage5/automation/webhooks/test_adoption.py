"""Deliveries outlive their job, so a later owner of its name must not see them."""

import pytest

from common.text.timestamps import from_seconds
from dts_tools.doctor.history.checker import CheckSettings
from dts_tools.doctor.history.store_scan import RecordPaths, check_all_histories
from stage5_ops.automation.webhooks.operations import StoreHooks
from stage5_ops.automation.webhooks.store import HookStore
from tests.stage4.api.conftest import ApiClient
from tests.stage5.access.secrets.conftest import Manager
from tests.stage5.automation.jobs.conftest import put
from tests.stage5.automation.webhooks.conftest import BUILD, HOOK, SECRET, push
from tests.stage5.projects import add_projects, member

pytestmark = pytest.mark.long


def test_a_project_sees_only_the_deliveries_since_it_was_added(api: ApiClient, backend: Manager) -> None:
    add_projects(backend.store, "shop")
    backend.put("shop-hook", SECRET, jobs=["shop-*"])
    put(api, "shop-build", BUILD | {"hook": HOOK | {"secret": "shop-hook"}})
    run = push(api, job="shop-build").json["taskId"]
    hooks = StoreHooks.on(member(backend.service, shop="admin"))
    assert run in str(hooks.hook_deliveries("shop-build"))
    add_projects(backend.store, "shop", since=from_seconds(backend.store.now() + 1))
    assert run not in str(hooks.hook_deliveries("shop-build"))


def test_a_delivery_may_start_a_second_run_only_for_a_later_owner(api: ApiClient, backend: Manager) -> None:
    def violated() -> set[str]:
        report = check_all_histories((backend.redis, backend.store.keys), CheckSettings(0), RecordPaths())
        return {found.invariant.name for outcome in report.outcomes for found in outcome.violations}

    add_projects(backend.store, "shop")
    backend.put("shop-hook", SECRET, jobs=["shop-*"])
    put(api, "shop-build", BUILD | {"hook": HOOK | {"secret": "shop-hook"}})
    push(api, job="shop-build")
    HookStore(backend.store).forget_project("shop")
    between = from_seconds(backend.store.now() + 0.001)
    push(api, job="shop-build")
    assert "I28" in violated()
    add_projects(backend.store, "shop", since=between)
    assert "I28" not in violated()
