"""The forms in which programs print a secret: as it is, in parts, line by line, escaped, or in base64."""

import json
import re
from base64 import b64encode
from collections.abc import Iterable, Iterator
from urllib.parse import quote

from stage5_ops.access.secrets.parts import confidential_parts, password_of_login

SHORTEST_MASKED = 6
"""Values with fewer bytes are not masked. They occur by chance, and *** in known text would reveal them."""
SHORTEST_LINE = 8
"""Lines of a value with at least so many bytes are also masked by themselves."""

_UNESCAPED_IN_URLS = ("", "/", "!*'()")
"""What stays as it is, beside letters, digits and `-._~`: in most libraries, in Python's `quote`, in JavaScript."""
_STRUCTURE = re.compile(r"[:=]|^[-#\[<]")
"""A setting, a heading, a comment or the frame of a key. What is confidential in such a line is one of the parts."""
_PERCENT = re.compile(r"%[0-9A-F]{2}")
_UNICODE = re.compile(r"(?<=\\u)[0-9a-f]{4}")
_AS_IN_GO = str.maketrans({"<": r"\u003c", ">": r"\u003e", "&": r"\u0026"})
_IN_HTML = str.maketrans({"&": "&amp;", "<": "&lt;", ">": "&gt;", '"': "&quot;", "'": "&#x27;"})
"""As `html.escape` does it, whose module would load a large table into each agent."""
_URL_SAFE = str.maketrans("+/", "-_")
_WRAPPED_AT = (64, 76)
"""The lengths of the lines of `openssl base64` and of `base64`."""
_DEEPEST = 4
"""How many levels of parts are masked. A password in a URL in JSON is on the third."""


class Forms(set[str]):
    """The texts to mask where they occur exactly, and those that are also masked after a change."""

    def __init__(self) -> None:
        super().__init__()
        self.with_escapes: set[str] = set()
        """Masked whichever of their special characters are escaped."""
        self.in_pieces: set[str] = set()
        """Masked where a long piece occurs."""


def is_masked(value: str) -> bool:
    """Return whether a value is long enough to be masked. Blanks at its ends don't count."""
    return len(value.strip().encode()) >= SHORTEST_MASKED


def printed_forms(values: Iterable[str]) -> Forms:
    """Return all texts to mask for these values and their confidential parts."""
    return _forms(values, with_structure=True)


def revealing_forms(values: Iterable[str]) -> Forms:
    """Like `printed_forms`, without lines like `apiVersion: v1`, which files without the secret have too."""
    return _forms(values, with_structure=False)


def _forms(values: Iterable[str], *, with_structure: bool) -> Forms:
    forms = Forms()
    for _ in range(_DEEPEST):
        masked = filter(is_masked, values)
        values = {part for value in masked for part in _add(forms, value, with_structure=with_structure)}
    return forms


def _add(forms: Forms, value: str, *, with_structure: bool) -> set[str]:
    """Add the forms of one value. Returns its parts that need forms of their own."""
    # Without the blanks at its ends, so that the output keeps its newlines.
    core = value.strip()
    lines = {line for line in map(str.strip, core.splitlines()) if len(line.encode()) >= SHORTEST_LINE}
    if not with_structure:
        lines = {line for line in lines if not _STRUCTURE.search(line)}
    parts = confidential_parts(core)
    for text in {core, *lines}:
        escaped = set(_escaped(text))
        forms.update(escaped)
        if parts is None or text in parts:
            forms.with_escapes.add(text)
            forms.in_pieces.update(escaped)
    for text in {core, f"{core}\n", value, f"{value}\n"}:
        forms.update(_in_base64(text.encode()))
    forms.in_pieces.update(form for form in _in_base64(core.encode()) if "\n" not in form)
    return password_of_login(core) if parts is None else parts - lines


def encoded(texts: Iterable[str], encoding: str) -> set[bytes]:
    """Return the bytes of texts in the middle of a stream, also as programs write what the encoding lacks."""
    mark = "".encode(encoding)
    return {
        text.encode(encoding, errors).removeprefix(mark) for text in texts for errors in ("replace", "backslashreplace")
    }


def _escaped(text: str) -> Iterator[str]:
    yield text
    if text.isascii() and text.isalnum():
        return
    for safe in _UNESCAPED_IN_URLS:
        upper = quote(text, safe)
        for form in (upper, _PERCENT.sub(lambda found: found[0].lower(), upper)):
            yield from (form, form.replace("%20", "+"))
    for form in {json.dumps(text)[1:-1], json.dumps(text, ensure_ascii=False)[1:-1]}:
        # As Python, PHP, Go and Java write JSON.
        yield from (form, form.replace("/", r"\/"), form.translate(_AS_IN_GO))
        yield _UNICODE.sub(lambda found: found[0].upper(), form)
    # Python escapes single quotes only in a text that also has double ones.
    for before in ("", '"'):
        for form in (repr(before + text), ascii(before + text), repr((before + text).encode())[1:]):
            yield form[1 + len(before) : -1]
    # `set -x` in bash, and shlex.quote.
    yield from (text.replace("'", r"'\''"), text.replace("'", "'\"'\"'"), text.translate(_IN_HTML))
    # `export` and `printf %q` in bash, YAML and XML. They are listed so that their pieces are found, too.
    yield from (re.sub(special, r"\\\g<0>", text) for special in (r'["$`\\]', r"[][ !\"$&'()*,;<>?\\^`{|}]"))
    yield from (text.replace("'", "''"), text.replace("&", "&amp;").replace("<", "&lt;").replace(">", "&gt;"))


def _in_base64(data: bytes) -> Iterator[str]:
    """Yield the characters that only `data` determines, after 0, 1 or 2 other bytes, with and without later ones."""
    for before in range(3):
        whole = b64encode(bytes(before) + data).decode()
        # A character has six bits, so the first and the last may have some of their neighbours'.
        first, last = (8 * before + 5) // 6, 8 * (before + len(data)) // 6
        for form in (whole[first:last], whole[first:].rstrip("="), whole[first:]):
            yield from (form, form.translate(_URL_SAFE))
    whole = b64encode(data).decode()
    for width in _WRAPPED_AT:
        for form in (whole[: 8 * len(data) // 6], whole):
            yield "\n".join(form[at : at + width] for at in range(0, len(form), width))
