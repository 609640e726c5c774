"""Calls by `map` use an API with a rate, while an agent and the server are killed.

For the full size, set BANK_CALLS=2000 and pass `-s --timeout 600` to pytest.
"""

import importlib
import os
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from dts_tools.lab.until import until
from tests.stage5.agents.joined.servers import Site
from tests.stage5.automation.rates.bank import running_bank
from tests.stage5.automation.rates.paced import AGENTS
from tests.support.patience import PATIENCE

pytestmark = pytest.mark.long
CALLS = int(os.environ.get("BANK_CALLS", "60"))
WITHIN = PATIENCE + CALLS / 10


@pytest.fixture
def balance(monkeypatch: pytest.MonkeyPatch) -> Iterator[Any]:
    monkeypatch.chdir(Path(__file__).parent)
    monkeypatch.syspath_prepend(Path(__file__).parent)
    yield importlib.import_module("bank_client").balance
    del sys.modules["bank_client"]


def test_all_calls_succeed_and_keep_their_rate(own_site: Site, balance: Any) -> None:
    agents = {name: own_site.join(name) for name in AGENTS}
    with running_bank(slow_account=CALLS // 4) as bank, own_site.client() as client:
        run = balance.options(client=client).map(range(CALLS), bank.server_port).submit()
        assert bank.is_waiting.wait(WITHIN)
        with own_site.store() as store:
            (key,) = store.redis.keys(store.keys.task(f"*.{bank.slow_account}"))
            caller = agents[str(store.redis.hget(key, "agent"))]
        caller.kill()
        own_site.end_lease(caller)
        bank.may_answer.set()
        until(lambda: bank.outcomes["served"] > CALLS // 2, WITHIN)
        own_site.restart(kill=True)
        assert run.get(timeout=WITHIN) == [2 * account for account in range(CALLS)]
    own_site.server.succeeds("doctor", "--history", "--data", own_site.server.data)
    print(dict(bank.outcomes))  # noqa: T201 - the counts of a run at full size
