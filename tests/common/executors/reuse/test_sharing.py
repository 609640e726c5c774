"""Which calls may share a worker. test_server.py shows the same with a real agent, which needs root."""

from typing import Any

import pytest

from common.domain.task import TaskSpec
from common.executors.reuse.starter import sharing_key

CALL: dict[str, Any] = {"type": "CALL", "content": "shop:charge", "reuse": True}


@pytest.mark.parametrize("other", [{"secrets": {"KEY": "card"}}, {"memory": 2**26}, {"processes": 9}, {"user": "ann"}])
def test_calls_with_other_secrets_limits_or_users_share_no_worker(other: dict[str, Any]) -> None:
    key = sharing_key(TaskSpec(**CALL, **other))
    assert key == sharing_key(TaskSpec(**CALL, **other, args=[1]))
    assert key != sharing_key(TaskSpec(**CALL))
