"""Gives the handlers of plug-ins the application that serves their request."""

from typing import TYPE_CHECKING, cast

from flask import current_app

if TYPE_CHECKING:
    # The application imports the routes of all plug-ins.
    from stage4_api.api.app import Api


def current_api() -> Api:
    """Return the application that handles this request. Raises RuntimeError outside of a request."""
    return cast("Api", current_app)
