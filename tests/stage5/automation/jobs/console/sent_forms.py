"""What a browser sends for the forms of jobs and schedules."""

import html
import re
from typing import Any

from tests.stage5.console.conftest import PageResponse


def text_of(page: str) -> str:
    (text,) = re.findall(r'<textarea name="text"[^>]*>\n(.*?)</textarea>', page, re.DOTALL)
    return html.unescape(text)


def sent_by(page: str) -> dict[str, Any]:
    """Return what a browser sends for the untouched form."""
    (form,) = re.findall(r'class="card new-job".*?</form>', page, re.DOTALL)
    fields = re.findall(r'<input[^>]* name="([^"]+)" value="([^"]*)"', form)
    fields += [(name, "on") for name in re.findall(r'name="([^"]+)" checked', form)]
    fields += re.findall(r'<textarea name="(\w+)"[^>]*>\n([^<]*)', form)
    for name, options in re.findall(r'<select name="([^"]+)"(.*?)</select>', form, re.DOTALL):
        fields.append(
            (name, (re.findall('value="([^"]*)" selected', options) or re.findall('value="([^"]*)"', options))[0])
        )
    return {name: html.unescape(text).replace("\n", "\r\n") for name, text in fields}


def seen_in(page: PageResponse) -> str:
    return html.unescape(re.findall('name="seen" value="([^"]*)"', page.text)[0])


def conflicts_in(page: PageResponse) -> list[str]:
    """Return the field, their value and the user's value of each conflict."""
    assert page.status == 412
    (table,) = re.findall('class="conflicts".*?</table>', page.text, re.DOTALL)
    return re.findall('class="text">([^<]*)', table)
