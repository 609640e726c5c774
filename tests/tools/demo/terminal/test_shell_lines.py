"""A command that was broken into lines can be pasted into a shell."""

import subprocess

import pytest
from rich.cells import cell_len

from dts_tools.demo.terminal.shell_lines import continued

pytestmark = pytest.mark.long


@pytest.mark.parametrize(
    "command",
    [
        r"""printf '<%s>' '{"taskId":"home","content":"echo \"任务  完成\" at home, it'"'"'s late"}' a\ b""",
        r"""    for id in one two; do printf '<%s>' "task:$id is \"long\", and it's quoted" status; done""",
        r'''printf '<%s>' "$(echo 'single quotes  within a substitution' | tr a b) and  more"''',
    ],
)
def test_a_shell_reads_the_lines_as_the_same_command(command: str) -> None:
    expected = subprocess.check_output(["sh", "-c", command])
    for width in range(20, 100, 3):
        broken = continued(command, width)
        assert max(map(cell_len, broken.splitlines())) <= width
        assert subprocess.check_output(["sh", "-c", broken]) == expected


@pytest.mark.parametrize("comment", ["token: " + "a1" * 32, "it's after the login", "登录之后 " * 9])
def test_no_part_of_a_comment_is_run(comment: str) -> None:
    command = f"printf '<%s>' http://127.0.0.1:8080/#top 'a # b' \\ #c   # {comment}"
    for width in range(20, 130, 3):
        broken = continued(command, width)
        assert max(map(cell_len, broken.splitlines())) <= width
        shell = subprocess.run(["bash", "-c", broken], capture_output=True, text=True, check=False)
        assert (shell.stdout, shell.stderr) == ("<http://127.0.0.1:8080/#top><a # b>< #c>", "")
