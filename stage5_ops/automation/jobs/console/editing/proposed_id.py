"""Proposes the id of a job from its title."""

import hashlib
import re
import unicodedata
from bisect import bisect_right

from common.features.schedules.timetable import ID

LONGEST_ID = 63
_INITIALS = "abcdefghjklmnopqrstwxyz"
_BOUNDS = [character.encode("gb2312") for character in "啊芭擦搭蛾发噶哈击喀垃妈拿哦啪期然撒塌挖昔压匝亍"]
"""GB 2312 sorts its 3,755 common characters by pinyin. These are the first for each initial, and the first rare one."""


def proposed_id(title: str, prefix: str = "") -> str:
    """Return `nightly-db-backup` for "Nightly DB backup", and the pinyin initials `mrdz` for "每日对账".

    It ignores which ids are in use, so that a form that is sent twice can't create two jobs.
    """
    if not title:
        return ""
    name = title
    if not re.fullmatch(ID, name):
        letters = "".join(map(_latin, unicodedata.normalize("NFKD", title[:200]).casefold()))
        name = "-".join(re.findall("[a-z0-9]+", letters))
    if not name:
        name = "job-" + hashlib.sha256(title.encode()).hexdigest()[:4]
    return (prefix + name.lower().removeprefix(prefix))[:LONGEST_ID].rstrip("-")


def _latin(character: str) -> str:
    if unicodedata.combining(character):
        return ""
    index = bisect_right(_BOUNDS, character.encode("gb2312", errors="ignore"))
    return _INITIALS[index - 1] if 0 < index < len(_BOUNDS) else character
