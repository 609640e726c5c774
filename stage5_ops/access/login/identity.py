"""The names of people in the audit log and in `startedBy`, and how to tell whether two callers are the same.

A person is a provider's issuer and subject. Their name, like `alice~3f9a1c0b2d4e5f60`, is a readable part and a hash of
these two. People may be able to choose the readable part, so only the hash identifies them. No token's name has a `~`.
"""

import hashlib
import json
import re
import unicodedata

_NAME = re.compile("[^/~]*~([0-9a-f]{16})")
_LONGEST = 47
"""The greatest length of the readable part. The whole name is then no longer than that of a token."""


def person_name(issuer: str, subject: str, readable: str) -> str:
    """Return the name of a person. In `readable`, all but letters, digits and `.@-` becomes `_`."""
    digest = hashlib.sha256(json.dumps([issuer, subject]).encode()).hexdigest()
    letters = unicodedata.normalize("NFKC", readable[:200])[:_LONGEST]
    shown = "".join(map(_safe_character, letters)).strip("_.@-")
    return f"{shown or 'person'}~{digest[:16]}"


def _safe_character(character: str) -> str:
    is_letter_mark_or_number = unicodedata.category(character)[0] in "LMN"
    if is_letter_mark_or_number or character in ".@-":
        return character
    return "_"


def readable_part(name: str) -> str:
    """Return `alice` for `alice~3f9a1c0b2d4e5f60`."""
    return name.partition("~")[0]


def person_id(name: str) -> str:
    """Return the id in the name of a person; '' for any other name, like that of a token."""
    found = _NAME.fullmatch(name)
    return found[1] if found else ""


def caller_id(by: str) -> str:
    """Return who is meant by a `by` or `startedBy`, whichever API they used and whatever they were called then.

    `api-1/alice~3f9a1c0b2d4e5f60` gives `person:3f9a1c0b2d4e5f60`, and `api-1/ci` gives `token:ci`. A text without a
    name, like `schedule:nightly`, is returned as it is.
    """
    _, slash, name = by.partition("/")
    if not slash:
        return by
    if person := person_id(name):
        return f"person:{person}"
    return f"token:{name}"
