"""What the client can tell about a YAML or JSON file without a parser."""

import json
import re
from typing import Any

_GAP = r"(?:\s|(?<=\s)#.*(?!.))*(?![\s#])"
"""All blanks and comments up to the next value."""


def has_key(text: str, names: str) -> bool:
    """Return whether one of these keys, which are separated by |, may be in the text."""
    return bool(re.search(_key(names), text))


def resembles_definitions(text: str) -> bool:
    """Return whether the text is meant for dts. One misspelt key or a syntax error does not change the answer."""
    ids = "(?:job|schedule)(?:Id|_id)"
    return bool(
        re.search(rf"(?m)^(?:- +)?{ids}:", text)
        or has_key(text, "calendar(?:Id|_id|s)")
        or (has_key(text, f"{ids}|jobs|schedules") and has_key(text, "task|workflow|content|cron|every"))
        or (has_key(text, "cron|every") and has_key(text, "task|workflow|job"))
        or (re.search(rf"{_key('task|workflow')}[ \t]*[{{&*#\r\n]", text) and has_key(text, "content|tasks"))
    )


def has_selection(text: str, selection: Any) -> bool:
    """Return whether the text has `files` with this value, so that a server can't ask for other files."""
    text = re.sub(r"(?m)^[ \t]*#.*", "", text)
    return bool(re.search(_key("files") + _GAP + _value(selection, text), text))


def _key(names: str) -> str:
    return rf"""(?<![\w-])["']?(?:{names})["']?\s*:"""


def _value(value: Any, text: str) -> str:
    """Return a pattern for the ways to write a value, including its aliases in the text."""
    if isinstance(value, dict):
        pairs = [_key(re.escape(name)) + _GAP + _value(item, text) for name, item in value.items()]
        comma = f"{_GAP},?{_GAP}"
        forms = [rf"\{{?{_GAP}{comma.join(pairs)}(?!{comma}{_key('root')})"]
    elif isinstance(value, list):
        items = [_GAP + _value(item, text) + _GAP for item in value]
        forms = [rf"\[{','.join(items)},?{_GAP}\]", "-" + "-".join(items)]
    else:
        single = "'" + str(value).replace("'", "''") + "'"
        forms = [re.escape(quoted) for quoted in {json.dumps(value), json.dumps(value, ensure_ascii=False), single}]
        forms.append(re.escape(str(value)) + r"(?=[ \t]*(?:[,\]}\r\n]|[ \t]#|$))")
    written = f"(?:{'|'.join(forms)})"
    anchors = re.findall(rf"&(\S+)\s{_GAP}{written}", text) if "*" in text and "&" in text else []
    aliases = "".join(rf"|\*{re.escape(name)}(?![^\s,\]}}])" for name in anchors)
    return rf"(?:(?:&\S+\s{_GAP})?{written}{aliases})"
