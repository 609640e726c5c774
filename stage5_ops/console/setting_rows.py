"""Shows the settings of tasks and steps in read-only tables, with words instead of JSON."""

from collections.abc import Iterable, Mapping
from typing import Any

from markupsafe import Markup

from stage5_ops.base.scheduled_ids import SCHEDULED_ID
from stage5_ops.console.catalogue import Catalogue
from stage5_ops.console.formats import format_bytes, format_date_time, format_duration, format_json, show_invisible

DURATIONS = ("timeout", "retryDelay", "maxRetryDelay", "delay", "startWithin", "lateAfter")
TIMES = ("startAt", "startBy")
_PAIRS = ("tags", "labels", "limits", "rates", "env", "secrets", "secretFiles", "params", "longParams")
_CHOICES = ("backoff", "onAgentLost", "when", "dependencies", "returns")
_SWITCHES = {
    "submits": "choice.submits",
    "sandbox": "choice.sandbox",
    "reuse": "choice.worker",
    "onEach": "runs-on.each",
}


def setting_row(name: str, value: object, words: Catalogue) -> tuple[str, str]:
    """Return the label and the value of a field. The label lacks the hints for typing that it has in a form."""
    return words.get(f"setting.{name}") or words.get(f"field.{name}", name), _shown(name, value, words)


def _shown(name: str, value: Any, words: Catalogue) -> str:
    if name in DURATIONS:
        return format_duration(value, words)
    if name in ("memory", "outputLimit"):
        return format_bytes(value)
    if name in _CHOICES:
        return words.get(f"choice.{value}", value)
    if name == "tags":
        # The tag of a step repeats the id of its run.
        value = {key: tag for key, tag in value.items() if not (key == "workflow" and SCHEDULED_ID.match(tag))}
    if name in _PAIRS:
        sign = ":" if name == "tags" else "="
        return _as_code(f"{key}{sign}{_value(item, words)}" for key, item in value.items())
    if name == "notify":
        return _as_code(map(_receiver, value if isinstance(value, list) else [value]))
    if name in ("args", "kwargs"):
        # Their types matter to a function, and only JSON shows these.
        return _as_code([_text(value)])
    return _by_type(name, value, words)


def _by_type(name: str, value: object, words: Catalogue) -> str:
    if isinstance(value, bool):
        return words(_SWITCHES.get(name, "setting.yes") if value else "setting.no")
    if name in TIMES:
        return format_date_time(str(value))
    if isinstance(value, list):
        return _as_code(_value(item, words) for item in value) or "–"
    return _value(value, words)


def _as_code(texts: Iterable[str]) -> Markup:
    return Markup(" ").join(Markup('<code class="pair">{}</code>').format(show_invisible(text)) for text in texts)


def _receiver(receiver: Mapping[str, Any]) -> str:
    """Return its address and its options. Of headers, only the names are shown."""
    options = {name: ", ".join(value) if isinstance(value, list | dict) else value for name, value in receiver.items()}
    return "; ".join(value if name == "url" else f"{name}: {value}" for name, value in options.items())


def _value(value: object, words: Catalogue) -> str:
    """Return a reference in words, and any other value as it is."""
    if isinstance(value, dict):
        sources = [key for key in ("task", "from", "reached") if isinstance(value.get(key), str)]
        keys = [*sources, *(key for key in ("at", "equals", "notEquals") if key in value)]
        if len(sources) == 1 and len(keys) == len(value):
            return "⟨" + " ".join(words(f"setting.reference.{key}", value=_text(value[key])) for key in keys) + "⟩"
    return _text(value)


def _text(value: object) -> str:
    return value if isinstance(value, str) else format_json(value)
