"""Cron expressions in words."""

import re
from collections.abc import Callable
from functools import lru_cache

from common.features.schedules.cron import Cron, Zone
from common.features.schedules.cron_syntax import normalize_cron, split_zone
from stage5_ops.console.catalogue import Catalogue

MOST_TIMES = 4
"""Up to so many times of a day are listed one by one."""


@lru_cache(4096)
def cron_words(expression: str, words: Catalogue) -> str:
    """Return an expression in the user's language; '' if it is invalid, or too unusual for Chinese words."""
    try:
        fields = normalize_cron(split_zone(expression)[0])
        return _chinese(*fields.split()) if words.language == "zh-CN" else _english(fields)
    except ValueError:
        return ""


def _english(fields: str) -> str:
    step = re.fullmatch(r"\*/([2-6]|10|12|15|20|30)( \*){4}", fields)
    return f"Every {step[1]} minutes" if step else Cron(fields, Zone("UTC")).words


def _chinese(minute: str, hour: str, day: str, month: str, weekday: str) -> str:
    days = []
    if day != "*":
        days.append(("每月" if month == "*" else "") + ("最后一天" if day == "L" else f" {_values(day)} 日"))
    if weekday != "*":
        days.append("每" + _values(weekday, lambda number: "周" + "日一二三四五六日"[number], "至"))
    date = "及".join(days) or ("" if hour.startswith("*") else "每天")
    months = "" if month == "*" else f"每年 {_values(month)} 月"
    return f"{months}{date} {_chinese_time(minute, hour)}".strip()


def _chinese_time(minute: str, hour: str) -> str:
    if re.fullmatch("[0-9,]+", minute + hour):
        times = sorted({f"{at:0>2}:{past:0>2}" for at in hour.split(",") for past in minute.split(",")})
        if len(times) <= MOST_TIMES:
            return "、".join(times)
    minutes = _every(minute, 60, "分钟")
    if minutes and hour == "*":
        return minutes
    hours = _every(hour, 24, "小时") or f"{_values(hour)} 点"
    return f"{hours}的{minutes or f'第 {_values(minute)} 分'}"


def _every(field: str, whole: int, unit: str) -> str:
    """Return words for `*`, or for a step that leaves equal gaps; otherwise ''."""
    if field == "*":
        return f"每{unit}"
    step = re.fullmatch(r"\*/([0-9]+)", field)
    return f"每 {step[1]} {unit}" if step and whole % int(step[1]) == 0 else ""


def _values(field: str, name: Callable[[int], str] = str, to: str = " 至 ") -> str:
    """Return words for numbers and ranges. Raises ValueError for other terms."""
    return "、".join(to.join(name(int(end)) for end in term.split("-")) for term in field.split(","))
