"""Finds what a shell would not do as written, and what only a shell would do.

Messages never quote a command or a variable's value, because it may contain a password.
"""

import re
from collections.abc import Iterator

from common.domain.task import TaskSpec
from common.domain.task_limits import CALL
from common.features.admission.list_mistakes import as_script, list_mistakes
from common.features.admission.mistake import Advice, Mistake, Path, unless_ignored
from common.text.decoding import interpreter_of
from common.text.patterns import lazy_pattern
from common.text.phrases import phrase
from common.text.syntax.arguments import (
    MAY_READ_ARGUMENTS,
    READS_ARGUMENTS,
    drops_arguments,
    how_to_pass_arguments,
    is_one_word,
)
from common.text.syntax.call_variables import variables_in
from common.text.syntax.expansion import expanded
from common.text.syntax.ignores import Kind, ignored
from common.text.syntax.shell import CHECKED, has_racy_condition, script_mistakes, shell_and_script
from common.text.syntax.word_lists import is_plain, script_index

_WORTH_CHECKING = lazy_pattern(r"[&\x80-\uffff]|docker|podman|nerdctl|grep")
"""Each mistake in the text of a script contains one of these. Most commands don't, which keeps a batch fast."""
_USUAL_NAME = lazy_pattern(r"(?:/\S*/)?(?:ba|da|z|k)?sh|_|-{0,2}")
"""What people pass as $0 in `sh -c SCRIPT NAME ARGUMENT`."""
_EXPANSION = lazy_pattern(
    r"(?<![^:])~(?=/)|(?<![^\s:=/])\$(?!ORIGIN|LIB\b)[A-Z][A-Z0-9_]++(?![^\s:/@.])"
    r"|\$\{(?!ORIGIN)[A-Z][A-Z0-9_]*+(?:\}|:-)|\$\((?=[a-z]++[ )])"
)


def shell_mistakes(path: Path, task: TaskSpec) -> Iterator[Mistake]:
    """Yield the mistakes in the command and the variables of the task or step at `path`."""
    if task.env:
        yield from _env_mistakes(path, task)
    if task.type == "SHELL" and task.content and _is_worth_checking(task):
        yield from _command_mistakes(path, task)


def unexpanded(value: str) -> str:
    """Return the part of a variable's value that seems to be written for a shell, like ~ or $PATH; otherwise ''."""
    found = ("$" in value or "~" in value) and _EXPANSION.search(value[:CHECKED])
    return found[0] if found else ""


def _is_worth_checking(task: TaskSpec) -> bool:
    if isinstance(task.content, str):
        return bool(task.args or _WORTH_CHECKING.search(task.content, 0, CHECKED))
    words = [*task.content, *task.args]
    return bool(words and (_WORTH_CHECKING.search(" ".join(words), 0, CHECKED) or not is_plain(words)))


def _env_mistakes(path: Path, task: TaskSpec) -> Iterator[Mistake]:
    for name, value in task.env.items():
        if value in (f"${name}", f"${{{name}}}") or value.startswith(f"${{{name}:"):
            written = name
            english = (
                "~ and $ stay plain text here. To pass on the agent's {0}, remove this entry, "
                "and start the agent with DTS_ENV_PASSTHROUGH={0}. For a password, use `secrets`"
            )
            why = phrase("shell.env-same", english, name)
        elif (written := unexpanded(value)) and not _is_meant_as_text(name, task):
            english = (
                '~ and $ stay plain text here. Write the full value, or in a shell command: export {}="$HOME/…". '
                "DTS_ENV_PASSTHROUGH gives tasks more of the agent's variables"
            )
            why = phrase("shell.env", english, name)
        else:
            continue
        if task.type == CALL:
            why = phrase("shell.env-call", "{}. If this is intended, set the variable in the function's code", why)
        yield from unless_ignored(task, Kind.PLAIN_TEXT, Mistake((*path, "env", name), written, why))


def _is_meant_as_text(name: str, task: TaskSpec) -> bool:
    """A variable may hold a command for another shell. It is also the only way to have `$HOME` in a call's body."""
    body = str(task.http.get("json", task.http.get("body"))) if task.http else ""
    return name.endswith(("PS4", "COMMAND", "CMD")) or name in variables_in(body)


def _command_mistakes(path: Path, task: TaskSpec) -> Iterator[Mistake]:
    content = task.content
    if isinstance(content, list):
        if Kind.PLAIN_TEXT not in ignored(content):
            yield from list_mistakes(path, task)
        content = [*content, *task.args]
    shell, script = shell_and_script(content)
    if shell:
        if len(script) <= CHECKED and (why := _lost_arguments(task, script)):
            field = "args" if task.args else "content"
            yield from unless_ignored(task, Kind.ARGS, Mistake((*path, field), field, why))
    elif isinstance(content, list):
        script = as_script(content)
    for kind, written, why in script_mistakes(shell, script[: CHECKED + 1]):
        finding = Advice if kind is Kind.CONTAINER else Mistake
        yield from unless_ignored(task, kind, finding((*path, "content"), written, why))
    if isinstance(content, str):
        yield from _pipe_mistakes((*path, "content"), task, script[:CHECKED])


def _pipe_mistakes(path: Path, task: TaskSpec, script: str) -> Iterator[Mistake]:
    has_pipefail = not interpreter_of(script) and "+o pipefail" not in script
    if has_pipefail and has_racy_condition(script):
        english = (
            "`grep -q` closes its pipe at the first match, so this condition can be false despite a match. "
            "Leave out `-q` and `-m`, and write `| grep TEXT > /dev/null`"
        )
        yield from unless_ignored(task, Kind.PIPE, Mistake(path, "grep", phrase("shell.quiet-grep", english)))


def _lost_arguments(task: TaskSpec, script: str) -> str:
    """Return a warning if the script does not get or read its arguments; otherwise ''."""
    arguments = task.args
    if isinstance(task.content, list):
        words = [*task.content, *task.args]
        name, *arguments = words[script_index(words) + 1 :] or ["sh"]
        is_name = _USUAL_NAME.fullmatch(name) or (arguments and name.isidentifier() and READS_ARGUMENTS.search(script))
        if not (is_name or re.search(r"\$\{?0", script)):
            english = (
                "the shell runs only the item after -c, and uses the next one as its own name, $0. "
                'Put the whole command into one item, or insert `sh` before the arguments and read them with "$@"'
            )
            return phrase("shell.args-name", english)
    if task.args and isinstance(task.content, str) and drops_arguments(task.content) and is_one_word(task.content):
        return how_to_pass_arguments(task.content)
    code = expanded(script)
    if not arguments or READS_ARGUMENTS.search(code) or MAY_READ_ARGUMENTS.search(code):
        return ""
    english = (
        "the shell gets them as $1, $2 …, and the command does not use those. "
        'Write "$@" where they belong, or `content` as a list: [PROGRAM, ARGUMENT]'
    )
    return phrase("shell.args", english)
