"""Finds what the shell commands of a job expect from other tools, but don't get from dts."""

import re
from collections.abc import Iterator

from common.domain.task import TaskSpec
from common.features.admission.mistake import Mistake, Path
from common.text.phrases import phrase
from common.text.syntax.expansion import COMMENT
from common.text.syntax.word_lists import split_script
from stage5_ops.automation.jobs.values import Parameters, variable_of

_RUNDECK = re.compile(r"@(?:node|job)\.[\w-]{1,40}@|(?<!\\)\$\{?(RD_(?:NODE|JOB)_\w{1,40}+)(?!:?[-+=?])\}?", re.ASCII)
_SPLITS = (
    r"\bfor \w{1,80} in \"?\$\{?NAME\b",
    r"\$\{NAME//,/",
    r"""\$\{?NAME\}?"? ?\| ?(?:tr |cut -d ?)["']?,""",
    r"""\bIFS=["']?,["']? read [\w -]{1,80}<<< ?"?\$\{?NAME\b""",
)
"""How scripts take the items of the variable NAME, if blanks or commas separate them."""
_AS_FLAG = (
    r"""\[ (?:-[nz] )?"?\$\{?NAME\}?"? (?:\]|(?:[!=]?=|-eq|-ne) ["']?(?:[01]|yes|no|True|False)\b)|\$\{NAME:?\+"""
)
_AS_BOOLEAN = r"""\$\{?NAME\}?"? [!=]?= ["']?(?:true|false)\b"""
_STRIPS_BRACKETS = r"""tr -d \S{0,9}\[|\\\[|\[\]\["""


def script_mistakes(path: Path, task: TaskSpec, parameters: Parameters) -> Iterator[Mistake]:
    """Yield the variables of Rundeck in the command at `path`, and the lists and booleans that it misreads."""
    if task.type != "SHELL":
        return
    content_path = (*path, "content")
    script = COMMENT.sub("", split_script(task.content)[0])
    assigned = {*task.env, *task.secrets, *task.secret_files, *re.findall(r"\b(RD_\w++)=", script)}
    for found in _RUNDECK.finditer(script):
        if found[1] not in assigned:
            english = 'dts does not fill in {}. Write "$DTS_AGENT" for the machine, "$TASK_ID", or a parameter'
            yield Mistake(content_path, found[0], phrase("job.rundeck", english, found[0]))
    for name, parameter in parameters.items():
        variable = variable_of(name)
        if name in getattr(task, "params", ()) or f"{variable}=" in script:
            continue
        if parameter.type == "boolean" and not parameter.optional and _finds(_AS_FLAG, _AS_BOOLEAN, variable, script):
            english = '${0} is `true` or `false`, and this test treats both alike; write `[ "${0}" = true ]`'
            yield Mistake(content_path, variable, phrase("effect.boolean-test", english, variable))
        if parameter.type == "list" and _finds("|".join(_SPLITS), _STRIPS_BRACKETS, variable, script):
            english = "${} is JSON, so its parts keep brackets and quotes. For one argument per item, write `{}`"
            spelling = f"""content: [sh, -c, 'for item in "$@"; do …; done', sh, {{from: {name}}}]"""
            yield Mistake(content_path, variable, phrase("job.list-split", english, variable, spelling))


def _finds(wrong: str, right: str, variable: str, script: str) -> bool:
    """Return whether the script has the wrong use of a variable, and not also the right one."""
    has_wrong = re.search(wrong.replace("NAME", variable), script)
    return bool(has_wrong) and not re.search(right.replace("NAME", variable), script)
