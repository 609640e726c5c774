"""The fixtures of the console."""

from tests.stage5.console.conftest import _slow_answers_are_waited_for, backend, browser, guarded, make_api, tokens

__all__ = ["_slow_answers_are_waited_for", "backend", "browser", "guarded", "make_api", "tokens"]
