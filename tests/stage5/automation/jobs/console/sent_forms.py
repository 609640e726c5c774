"""What a browser sends for the forms of jobs and schedules."""

import html
import re
from typing import Any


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
