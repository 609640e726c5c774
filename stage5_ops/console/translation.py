"""Shows the messages of dts in the user's language, by their ids: why a task waits, what is wrong with a field."""

from collections.abc import Mapping
from functools import cache
from typing import TYPE_CHECKING

from common.process.catalogue import read_catalogue
from common.text.phrases import Phrase
from stage5_ops.base.stored_errors import with_phrase_id
from stage5_ops.console.names import with_known_names

if TYPE_CHECKING:
    # Task-managers translate notifications, and need no web framework.
    from stage5_ops.console.catalogue import Catalogue


def translated(text: str, words: Catalogue) -> str:
    """Return a message in the user's language. Plain text, and messages with an unknown id, stay English."""
    if not text:
        # Templates also pass missing fields.
        return text
    if not isinstance(text, Phrase):
        text = with_phrase_id(str(text))
    shown = with_known_names(in_language(str(text), words.language), text)
    if isinstance(text, Phrase):
        return Phrase(shown, text.id, *text.values)
    if "`dts docs " in shown:
        # Pages link the hints of phrases. As the phrase's value, the text keeps its other backticks.
        return Phrase(shown, "", shown)
    return shown


def translated_error(error: str, words: Catalogue) -> str:
    """Like `translated`, for the error of a task. A plain one may be the task's own text, so it stays."""
    if error and not isinstance(error, Phrase):
        error = with_phrase_id(error)
    if isinstance(error, Phrase) and error.id == "nested.failed" and error.values:
        # Pages link to the child run, so they need no command with its id.
        return words("runpage.child-failed", steps=in_language(error.values[0], words.language))
    if error and not isinstance(error, Phrase) and "`dts docs " not in error:
        return error
    return translated(error, words)


def in_language(text: str, language: str) -> str:
    """Like `translated`, with the tag of a language."""
    messages = load_messages(language)
    if not isinstance(text, Phrase) or text.id not in messages:
        return text
    version, values = messages[text.id], [in_language(value, language) for value in text.values]
    try:
        return version.join(values) if text.id == "list" else version.format(*values)
    except IndexError, TypeError, ValueError:
        # Another version of dts has other values for this id.
        return text


@cache
def load_messages(language: str) -> Mapping[str, str]:
    """Return the texts of words/messages/<language>.toml by id."""
    return read_catalogue(language, "stage5_ops.console.words.messages")
