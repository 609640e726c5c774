"""Turns the web addresses in a user's text into links."""

import re

from markupsafe import Markup

from stage5_ops.console.formats import show_invisible

_CHARACTER = r"[\w\-.~:/?#@!$&*+,;=%|]"
_ADDRESS = re.compile(rf"https?://(?:{_CHARACTER}|\({_CHARACTER}*\)|\[{_CHARACTER}*\])+(?<![.,:;!?*])", re.IGNORECASE)
"""Brackets belong to an address only in pairs, and punctuation at its end belongs to the sentence."""


def with_links(text: str) -> Markup:
    """Return a text as HTML. The text of each link is its address, so that it can't hide where it leads."""
    text = str(show_invisible(text))
    html = Markup()
    end = 0
    for found in _ADDRESS.finditer(text):
        html += text[end : found.start()]
        html += Markup('<a href="{0}" rel="noreferrer">{0}</a>').format(found[0])
        end = found.end()
    return html + text[end:]
