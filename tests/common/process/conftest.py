"""Fixtures that start agents like those for the tests of stage 1."""

from tests.stage1.conftest import agents, real_client, server

__all__ = ["agents", "real_client", "server"]
