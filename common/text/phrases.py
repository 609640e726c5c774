"""Messages with an id and values beside their English text, so that the console can show them in other languages.

Redis and RPC answers have the English text in its usual field, and the ids in a separate one.
The translations are in stage5_ops/console/words/messages/.
"""

import json
from collections.abc import Iterable, Mapping
from functools import reduce
from typing import Any, Self


class Phrase(str):  # noqa: SLOT000  a str can have no slots of its own
    """An English message that also has an id and values. Texts that are built from it are plain text again."""

    id: str
    values: tuple[Any, ...]
    """Texts, numbers or other phrases."""

    def __new__(cls, text: str, phrase_id: str = "", *values: Any) -> Self:
        self = super().__new__(cls, text)
        self.id, self.values = phrase_id, values
        return self

    def __str__(self) -> str:
        # So `str(error)` keeps the id of the error's message.
        return self

    def encoded(self) -> list[Any]:
        """Return `[text, id, *values]`, for JSON."""
        return [self, self.id, *(value.encoded() if isinstance(value, Phrase) else value for value in self.values)]


def phrase(phrase_id: str, english: str, *values: str | float) -> Phrase:
    """Create a message, like `phrase("needs", "needs {}", name)`."""
    return Phrase(english.format(*values), phrase_id, *values)


def in_sequence(messages: Iterable[str]) -> str:
    """Join one or more messages with semicolons, and keep their ids."""
    return reduce(lambda first, second: Phrase(f"{first}; {second}", "noted", first, second), messages)


def id_of(text: str) -> str:
    """Return the id of a message; '' for plain text."""
    return text.id if isinstance(text, Phrase) else ""


def values_of(text: str) -> tuple[Any, ...]:
    """Return the values of a message; none for plain text."""
    return text.values if isinstance(text, Phrase) else ()


def find_phrase(text: str, *phrase_ids: str) -> Phrase | None:
    """Return the first phrase with one of these ids: the message itself, or one among its values at any depth."""
    if isinstance(text, Phrase) and text.id in phrase_ids:
        return text
    return next(filter(None, (find_phrase(value, *phrase_ids) for value in values_of(text))), None)


def phrases_in(document: Any) -> list[Phrase]:
    """Return the different phrases in nested dicts and lists."""
    found: list[Phrase] = []
    containers: list[Any] = [[document]]
    for container in containers:
        for item in container.values() if isinstance(container, dict) else container:
            if type(item) in _SEARCHED and item:
                (found if isinstance(item, Phrase) else containers).append(item)
    return list(dict.fromkeys(found))


_SEARCHED = frozenset({Phrase, dict, list})


def with_phrases(document: Any, phrases: Iterable[Phrase]) -> Any:
    """Give the texts in nested dicts and lists their ids back. Phrases with another text are ignored."""
    by_text = {message: message for message in phrases}
    return _replaced(document, by_text) if by_text else document


def _replaced(value: Any, by_text: Mapping[Any, Phrase]) -> Any:
    if isinstance(value, dict):
        return {name: _replaced(item, by_text) for name, item in value.items()}
    if isinstance(value, list):
        return [_replaced(item, by_text) for item in value]
    return by_text.get(value, value)


def encode_phrases(phrases: Iterable[str]) -> str:
    """Return the phrases among these texts as JSON; '' if there are none."""
    encoded = [message.encoded() for message in phrases if isinstance(message, Phrase)]
    return json.dumps(encoded, separators=(",", ":")) if encoded else ""


def decode_phrases(text: str | None) -> list[Phrase]:
    """Read the result of `encode_phrases`. Invalid text has no phrases, so the messages stay English."""
    try:
        return [decode_phrase(entry) for entry in json.loads(text)] if text else []
    except ValueError, TypeError:
        return []


def decode_phrase(encoded: list[Any]) -> Phrase:
    """Read the result of `Phrase.encoded`."""
    text, phrase_id, *values = encoded
    return Phrase(text, phrase_id, *(decode_phrase(value) if isinstance(value, list) else value for value in values))
