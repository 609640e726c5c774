"""The models of requests are built at their first use, which can be in several threads at once."""

import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from pydantic import BaseModel, create_model

from stage4_api.api.handling.routes import ApiModel
from stage5_ops.base.agent_api.protocol import Model

THREADS = 6


@pytest.mark.parametrize("base", [Model, ApiModel])
def test_simultaneous_first_requests_are_all_read(base: type[BaseModel]) -> None:
    together, usual = threading.Barrier(THREADS, timeout=60), sys.getswitchinterval()

    def read(model: type[BaseModel]) -> object:
        together.wait()
        return model.model_validate_json('{"attempt": 1}').model_dump()

    sys.setswitchinterval(0.00001)
    try:
        with ThreadPoolExecutor(THREADS) as pool:
            for _ in range(50):
                model = create_model("Request", __base__=base, attempt=(int, ...))
                assert list(pool.map(read, [model] * THREADS)) == [{"attempt": 1}] * THREADS
    finally:
        sys.setswitchinterval(usual)
