"""The summary of a failure has its last line and the likely error, also in the excerpt of a long output."""

import re
import subprocess
import sys

import pytest

from common.domain.output import TaskOutput
from common.text.error_line import error_line

JAVA = """Exception in thread "main" java.lang.RuntimeException: import failed
\tat Main.main(Main.java:7)
Caused by: java.sql.SQLException: no table orders
Position: 15
{}\t... 1 more
\tSuppressed: java.io.IOException: not closed
\t\tat Main.close(Main.java:9)
""".format("\tat com.shop.Main.load(Main.java:3)\n" * 1024)
NODE = """/app/a.js:1
throw error
^

Error: import failed
    at Object.<anonymous> (/app/a.js:1:66)
    ... 5 lines matching cause stack trace ...
    at node:internal/main/run_main_module:28:49 {
  [cause]: Error: ENOENT: no such file or directory, open 'x'
      at Object.openSync (node:fs:573:18) {
    errno: -2,
    path: 'x'
  }
}

Node.js v20.20.2
"""
GO = """panic: runtime error: invalid memory address or nil pointer dereference
[signal SIGSEGV: segmentation violation code=0x1 addr=0x0 pc=0x47ab3c]

{}exit status 2
""".format(
    "goroutine 6 [sleep]:\nmain.load(0x0?)\n\t/app/a.go:5 +0x1c\ncreated by main.main\n\t/app/a.go:9 +0x1a\n\n" * 99
)
HANDLED = "Error: busy\n    at retry (/a.js:1:2)\n"
OUTPUTS = {
    "Position: 15 (↑ java.sql.SQLException: no table orders)": JAVA,
    "Error: ENOENT: no such file or directory, open 'x'": NODE,
    "{1} (↑ {0})".format(*GO.splitlines()): GO,
    "panic: no rows": "panic: no rows\n" + GO.split("\n", 2)[2],
    "cleaning up (↑ com.shop.SoldOut: 7)": "com.shop.SoldOut: 7\n\tat Main.main(Main.java:7)\ncleaning up\n",
    "make: *** [all] Error 1 (↑ 2 tests failed)": "2 tests failed\nmake: *** [all] Error 1\n",
    "3 invoices differ (↑ rm: cannot remove 'a')": "rm: cannot remove 'a'\n3 invoices differ\n",
    "indented (↑ Error: busy)": HANDLED + "  indented\n",
    "after a long trace (↑ java.sql.SQLException: no table orders)": JAVA + "after a long trace\n",
    "SoldOut(7) (↑ Error: busy)": "Error: busy\nSoldOut(7)\n" + "\tat Main.main(Main.java:7)\n" * 200,
    "x" * 200 + "… (↑ Error: busy)": HANDLED + "x" * 5000,
    "3 rows differ": HANDLED + "row\n" * 20 + "3 rows differ\n",
    "done (↑ ERROR disk)": "10%\r\x1b[31mERROR\x1b[0m disk\r\ndone\r\n",
    "no https://***@git/x \\x07": "no https://ann:hunter2@git/x \a",
    "ValueError: " + "é" * 188 + "…": "ValueError: " + "é" * 5000 + "\n",
}


def excerpt_of(text: str, limit: int = 2**23) -> str:
    output = TaskOutput(limit)
    for line in text.encode().splitlines(keepends=True):
        output.write(line)
        output.drain()
    return output.failure_excerpt()


@pytest.mark.parametrize("line", OUTPUTS, ids=lambda line: line[:10])
@pytest.mark.parametrize(("before", "limit"), [(0, 2**23), (9, 2**23), (900, 200_000), (4000, 2**23), (4000, 200_000)])
def test_output_and_excerpt_name_the_same_error(line: str, before: int, limit: int) -> None:
    text = ("row " * 25 + "\n") * before + OUTPUTS[line]
    excerpt = excerpt_of(text, limit)
    assert error_line(text) == error_line(excerpt) == line
    parts = re.split(r"\n\.\.\. ([\d,]+) bytes cut by dts \.\.\.\n", excerpt)
    kept = len("".join(parts[::2]).encode())
    assert kept <= 4096
    assert kept + sum(int(count.replace(",", "")) for count in parts[1::2]) == len(text.encode())


@pytest.mark.parametrize(
    ("code", "line"),
    [
        ("try: 1 / 0\nexcept Exception: {}['id']", "KeyError: 'id'"),
        ("class SoldOut(Exception): pass\nraise SoldOut('item 7\\nask later')", "ask later (↑ SoldOut: item 7)"),
        ("raise ValueError('bad rows' + '\\n  row: not found' * 50)", "row: not found (↑ ValueError: bad rows)"),
        ("raise ExceptionGroup('all', [OSError('no disk')])", "OSError: no disk"),
    ],
)
def test_the_exception_of_python_is_found(code: str, line: str) -> None:
    assert (
        error_line(subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=False).stderr)
        == line
    )


@pytest.mark.parametrize("text", ["", "\n \n", "}\n", "exit status 1\n"])
def test_output_without_an_error_gives_its_last_line(text: str) -> None:
    assert error_line(text) == text.strip()
