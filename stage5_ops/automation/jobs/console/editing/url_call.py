"""Writes the Python script of a job that calls a URL, and reads the form's fields back from it. Internal.

Every machine runs Python tasks, but not every one has curl.
"""

import ast
import re
from collections.abc import Iterable, Mapping
from contextlib import suppress

from common.text.decoding import trimmed, with_unix_lines
from stage5_ops.automation.jobs.values import variable_of
from stage5_ops.console.catalogue import Catalogue

METHODS = ("GET", "POST", "PUT", "PATCH", "DELETE")
_FIELDS = ("url", "method", "header_lines", "body")
_SCRIPT = r"""
import json, os, re, shutil, string, sys
from urllib import error, parse, request

def filled(text, escape):
    def value(found):
        name = found[1] or found[2]
        return escape(os.environ[name]) if name in os.environ else found[0]
    return re.sub(r"\$(?:([A-Z]\w*)|\{(\w+)\})", value, text, flags=re.ASCII)

def quoted(text):
    return parse.quote(text, safe="")

url = parse.quote(filled(URL, quoted), safe=string.punctuation)
call = request.Request(url, method=METHOD, headers={"User-Agent": "dts"})
if BODY.startswith(("{", "[")):
    call.data = filled(BODY, lambda text: json.dumps(text)[1:-1]).encode()
    call.add_header("Content-Type", "application/json")
elif BODY:
    call.data = filled(BODY, quoted).encode()
for line in filter(str.strip, HEADER_LINES.splitlines()):
    name, text = line.split(":", 1)
    call.add_header(name.strip(), filled(text.strip(), str.strip).encode())

# A redirect fails, because it often leads to a login page that answers with 200.
redirects = request.HTTPRedirectHandler()
redirects.redirect_request = lambda *_: None
try:
    answer = request.build_opener(redirects).open(call)
except error.HTTPError as refusal:
    answer = refusal
except OSError as failure:
    sys.exit(f"No answer: {getattr(failure, 'reason', failure)}")
shutil.copyfileobj(answer, sys.stdout.buffer)
print(flush=True)
status = f"HTTP {answer.code} {answer.reason} {answer.headers.get('Location', '')}".strip()
if answer.code >= 300:
    sys.exit(status)
print(status)
"""
"""Stored jobs contain this text. After a change to it, they open as Python scripts."""


def script_of_call(sent: Mapping[str, str]) -> str:
    """Return the script for the fields of the form."""
    return "".join(f"{name.upper()} = {text!r}\n" for name, text in _texts(sent).items()) + _SCRIPT


def texts_of_call(script: str) -> dict[str, str]:
    """Return the fields from which `script_of_call` gets exactly this script; none for any other script."""
    if not script.endswith(_SCRIPT):
        return {}
    literals = re.findall(r"""^[A-Z_]+ = ('(?:[^'\\]|\\.)*+'|"(?:[^"\\]|\\.)*+")$""", script, re.MULTILINE)
    with suppress(SyntaxError, ValueError):
        texts = dict(zip(_FIELDS, map(ast.literal_eval, literals), strict=True))
        if script_of_call(texts) == script and texts["method"] in METHODS:
            return texts
    return {}


def as_request(script: str) -> str:
    """Return the request that the script sends, for people to read. Any other script is returned as it is."""
    texts = texts_of_call(script)
    return "{method} {url}\n{header_lines}\n\n{body}".format_map(texts).strip() if texts else script


def variables_of_call(script: str) -> set[str]:
    """Return the variables that the script puts into its request; none for any other script."""
    return set(re.findall(r"\$\{?([A-Z]\w*)", " ".join(texts_of_call(script).values()), re.ASCII))


def error_of_call(sent: Mapping[str, str], parameters: Iterable[str], words: Catalogue) -> str:
    """Return what is wrong with the fields, or ''. It quotes no value, because they may contain a password."""
    texts = _texts(sent)
    if not re.fullmatch(r"https?://[^\s/?#@]+([/?#].*)?", texts["url"], re.IGNORECASE):
        return words("editor.no-url")
    headers = filter(str.strip, texts["header_lines"].splitlines())
    if not all(re.match(r" *[\w.-]+ *:", line, re.ASCII) for line in headers):
        return words("editor.no-header")
    if texts["body"] and texts["method"] == "GET":
        return words("editor.no-body")
    used = set(re.findall(r"\$\{?(PARAM_\w+)", " ".join(texts.values()), re.ASCII))
    if unset := used - set(map(variable_of, parameters)):
        return words("editor.no-parameter", variable=min(unset))
    return ""


def _texts(sent: Mapping[str, str]) -> dict[str, str]:
    texts = {name: trimmed(with_unix_lines(sent.get(name, ""))) for name in _FIELDS}
    return texts | {"method": texts["method"] or "GET"}
