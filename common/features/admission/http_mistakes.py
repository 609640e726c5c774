"""Finds the parts of `http` that would not be sent as their author meant them."""

import re
from collections.abc import Collection, Iterator
from difflib import get_close_matches

from common.domain.task import TaskSpec
from common.features.admission.mistake import Advice, Mistake, Path
from common.features.admission.variable_mistakes import why_not_set
from common.features.admission.variables import VARIABLES, When
from common.features.stage5.http_call import HttpCall, texts_in, values_in
from common.features.stage5.jobs.parameter_names import variable_of
from common.text.phrases import phrase
from common.text.syntax.call_variables import VARIABLE, meant_variable, parameter_in, unfilled_in, variables_in

_GRAPHQL = re.compile(r"\s*(query\b|mutation\b|\{\s*\w+\s*[({])")


def http_mistakes(path: Path, task: TaskSpec, around: Collection[When], of_job: Collection[str]) -> Iterator[Mistake]:
    """Yield the mistakes in the call at `path`. `of_job` are the parameters of the task's job."""
    if not task.http:
        return
    parameters = {*of_job, *task.kwargs, *getattr(task, "param_names", ())}
    own = {*map(variable_of, parameters), *task.env, *task.secrets, *task.secret_files}
    known = own | VARIABLES.keys()
    graphql = _graphql_names(task.http)
    for place, text in texts_in(task.http, path):
        # Any name may be a secret that a child inherits. If it is not, the call fails before it is sent.
        inherited = variables_in(text) if When.CHILD in around else []
        for written in unfilled_in(text, known.union(inherited) if inherited else known):
            if written not in graphql:
                yield from _unfilled(place, written[:80], known)
        for name in variables_in(text):
            if name in task.secret_files:
                english = "${} is the path of a file; to send the secret itself, move it to `secrets`"
                yield Mistake(place, name, phrase("http.secret-file", english, name))
            elif name not in own and (why := why_not_set(task, name, around)):
                yield Mistake(place, name, why)
    yield from _plain_objects(path, task.http, parameters)
    yield from _format_mistakes(path, task.http)


def lists_in_texts(path: Path, call: HttpCall, lists: Collection[str]) -> Iterator[Mistake]:
    """Yield the places where a call has one of these list parameters in a text. A `body` may be JSON, and take one."""
    english = "${} is a list, so each run would fail; send it in `json` as `{{from: {}}}`"
    for place, text in texts_in(call):
        for name in lists:
            if place != ("body",) and variable_of(name) in variables_in(text):
                yield Mistake((*path, *place), "", phrase("http.list", english, variable_of(name), name))


def _graphql_names(call: HttpCall) -> set[str]:
    """Return the variables and fields in a GraphQL query, like `$id` and `{id}`. A parameter may have the same name."""
    body = call.get("json")
    query = body.get("query") if isinstance(body, dict) else None
    if not isinstance(query, str) or not _GRAPHQL.match(query):
        return set()
    return {*re.findall(r"(\$[a-z]\w*)\s*:", query), *re.findall(r"\{\w+\}", query)}


def _unfilled(place: Path, written: str, known: Collection[str]) -> Iterator[Mistake]:
    """Yield what is wrong with a text that looks like a variable, but is none of the task's."""
    name = "".join(variables_in(written)) if VARIABLE.fullmatch(written) else ""
    if meant := _meant_by(written, known):
        why = phrase("http.unfilled-near", "{} is sent as plain text; write `{}`", written, f"${{{meant}}}")
        yield Mistake(place, "", why)
    elif name.isupper() and not name.startswith(("PARAM_", "TASK_")):
        english = "the call fails unless its agent passes on {}; add that variable to `secrets` or `env`"
        yield Advice(place, "", phrase("http.no-variable", english, written))
    elif name.isupper() or written != f"${name}":
        english = (
            "{} is not filled in; only $NAME is, from the task's parameters, `env` and `secrets`. "
            "To send this very text, put it into a variable of `env`"
        )
        yield Mistake(place, "", phrase("http.unfilled", english, written))


def _meant_by(written: str, known: Collection[str]) -> str:
    """Return the variable that a text like {{ day }} or $PARAM_DYA stands for, or ''."""
    for word in re.findall(r"\w+", written):
        similar = get_close_matches(word.upper(), known, n=1, cutoff=0.85)
        if meant := meant_variable(word, known) or "".join(similar):
            return meant
    return ""


def _plain_objects(path: Path, call: HttpCall, parameters: Collection[str]) -> Iterator[Mistake]:
    """Yield the objects that look like {from: NAME}, but are data."""
    english = "is sent as plain data; only {{from: NAME}} is filled in. Pass other references in the `params` of a step"
    for place, value in values_in(call.get("json"), (*path, "json")):
        if not isinstance(value, dict) or parameter_in(value):
            continue
        if value.keys() - {"at", "default"} == {"from"} and str(value["from"]) in parameters:
            yield Mistake(place, "", phrase("http.plain-object", english))


def _format_mistakes(path: Path, call: HttpCall) -> Iterator[Mistake]:
    if re.search(r"#(?!\{)", call["url"]):
        english = "the part after # is never sent; if it belongs to a value, write `%23` for the #"
        yield Mistake((*path, "url"), "", phrase("http.fragment", english))
    for place, value in ((path, call.get("json")), ((*path, "expect"), call.get("expect", {}).get("json"))):
        if isinstance(value, str) and value.lstrip().startswith(("{", "[")):
            english = "is one text, and not an object or a list; remove the quotes around it"
            yield Mistake((*place, "json"), "", phrase("http.quoted-json", english))
    body = call.get("body", "")
    has_format = re.match(r"\s*[{\[<]|\w+=", body) or variables_in(body)
    if has_format and "content-type" not in map(str.lower, call.get("headers", {})):
        english = "has no header Content-Type, so neither dts nor the application knows its format; add that header"
        yield Mistake((*path, "body"), "", phrase("http.no-type", english))
    if _is_form(call) and re.search(r"\n|&\s|\s&", body.rstrip("\r\n")):
        english = "line breaks, and blanks around &, become part of the form's names or values; write it in one line"
        yield Mistake((*path, "body"), "", phrase("http.form-lines", english))


def _is_form(call: HttpCall) -> bool:
    headers = {name.lower(): value.lower() for name, value in call.get("headers", {}).items()}
    return "x-www-form-urlencoded" in headers.get("content-type", "")
