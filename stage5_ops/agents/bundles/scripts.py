"""Makes the scripts among a task's files runnable if they were saved on Windows. Other files keep their bytes."""

from collections.abc import Iterable, Iterator
from itertools import chain

from common.domain.errors import BadText
from common.text.decoding import decode_text, normalize_script
from dts_client.bundle_format import Entry
from dts_client.text import encoding_of, text_of

_HEAD = 4096
_SHELL_SUFFIXES = (".sh", ".bash", ".ksh", ".zsh")


def content_to_write(entry: Entry, content: Iterator[bytes]) -> Iterable[bytes]:
    """Return the pieces of a file. A script gets Unix line ends and loses its byte order mark, like a task's own."""
    first = next(content, b"")
    head = first[:_HEAD]
    may_be_from_windows = b"\r" in head or encoding_of(head) != "utf-8"
    if not (may_be_from_windows and _is_script(entry, text_of(head, errors="replace"))):
        return chain([first], content)
    data = b"".join([first, *content])
    try:
        # A script in another encoding, like GBK, keeps those bytes.
        text = decode_text(data, errors="surrogateescape")
    except BadText:
        # It has binary data too, like an installer that unpacks itself.
        return [data]
    return [normalize_script(text).encode(errors="surrogateescape")]


def _is_script(entry: Entry, head: str) -> bool:
    if "\0" in head:
        return False
    name = entry.path.rpartition("/")[2]
    # The mode alone is not enough, because all files on a Windows drive are executable.
    is_command = entry.executable and "." not in name
    return is_command or name.endswith(_SHELL_SUFFIXES) or head.startswith(("#!/", "#! /"))
