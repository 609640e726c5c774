"""The page of dead letters, with buttons to send them again or delete them."""

from collections.abc import Callable, Sequence

from flask import Response, request

from common.features.operations.declarations import role_of
from common.features.queries.overview import HandledLetters
from common.service.store_service import StoreService
from stage5_ops.console.page_request import FlashMessage, PageRequest, PageRoute

Act = Callable[[Sequence[str] | None, str], HandledLetters]


def show_dead_letters(visit: PageRequest) -> Response:
    """Show the dead letters, newest first."""
    return visit.page("letters.html", live=True, letters=visit.overview()["letters"])


def replay(visit: PageRequest) -> Response:
    """Send dead letters again to their first destination."""
    return _handle_selected(visit, visit.context.service.replay_letters, "letters.replay-done")


def drop(visit: PageRequest) -> Response:
    """Delete dead letters."""
    return _handle_selected(visit, visit.context.service.drop_letters, "letters.drop-done")


def _handle_selected(visit: PageRequest, act: Act, done: str) -> Response:
    """Handle one letter if its own button was pressed, or all, or the selected ones."""
    one = request.form.get("one")
    chosen = [one] if one else request.form.getlist("letter")
    if not chosen and not request.form.get("all"):
        return visit.then("/dead-letters", FlashMessage("letters.none-ticked", "note"))
    result = act(None if request.form.get("all") and not one else chosen, visit.by)
    messages = [FlashMessage(done, "good" if result["done"] else "note", {"n": result["done"]})]
    rest = (("letters.cut", result["cut"]), ("letters.left", result["left"]))
    messages += [FlashMessage(text_id, "note", {"n": count}) for text_id, count in rest if count]
    return visit.then("/dead-letters", *messages)


PAGES = [
    PageRoute("GET", "/dead-letters", role_of(StoreService.overview), show_dead_letters),
    PageRoute("POST", "/dead-letters/replay", role_of(StoreService.replay_letters), replay),
    PageRoute("POST", "/dead-letters/drop", role_of(StoreService.drop_letters), drop),
]
