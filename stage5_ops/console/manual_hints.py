"""Messages name a page of the manual by the command that prints it. The console shows a link instead."""

import re

from flask import g, has_request_context
from markupsafe import Markup

from stage5_ops.console.catalogue import load_catalogue

_HINT = re.compile(r"(?:`|<code>)dts docs ([\w.-]+(?:#[\w-]+)?)(?:`|</code>)")


def link_hints(html: Markup) -> Markup:
    """Replace each hint in a message's HTML by a link."""
    linked = _HINT.sub(lambda hint: f"<a class='hint' href='/manual/{hint[1]}'>{_label(hint)}</a>", html)
    return Markup(linked)  # noqa: S704  a hint has no character that is special in HTML


def spell_hints(text: str) -> str:
    """Replace each hint by words, for a place that can't have a link."""
    return _HINT.sub(_label, text)


def _label(hint: re.Match[str]) -> str:
    words = g.visit.words if has_request_context() and "visit" in g else load_catalogue("en")
    label: str = words("manual.link")
    begins_sentence = not hint.start() or hint.string[: hint.start()].endswith(". ")
    return label.capitalize() if begins_sentence else label
