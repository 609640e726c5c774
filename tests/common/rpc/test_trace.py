"""Calls carry the trace of the request that caused them."""

from contextlib import closing
from dataclasses import astuple

from common.domain.tracing import Caller, called_by, caller
from tests.common.rpc.conftest import Serve
from tests.common.rpc.test_client import RecordingClient


def test_a_provider_works_in_the_trace_of_its_caller(serve: Serve) -> None:
    server = serve(who=lambda arguments: [dict(arguments), *astuple(caller.get())])
    who = Caller("10.0.0.1", traceparent=f"00-{'1' * 32}-{'2' * 16}-01", tracestate="dd=s:1", admin=True)
    with closing(RecordingClient(server.address)) as many, called_by(who):
        assert list(many.ask()) == [{}, *astuple(who)]
