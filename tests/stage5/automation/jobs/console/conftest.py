"""The fixtures of the console."""

from tests.stage5.console.conftest import backend, browser, guarded, make_api, tokens

__all__ = ["backend", "browser", "guarded", "make_api", "tokens"]
