"""Options that several commands share."""

import re
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Any, TypeVar

import click

from common.domain.task_limits import TASK_ID_PATTERN
from common.text.decoding import trimmed
from dts_client.run_names import RunName
from dts_tools.cli.context_keys import API_URL, PROJECT

if TYPE_CHECKING:
    from click.shell_completion import CompletionItem

F = TypeVar("F", bound=Callable[..., Any])


class TaskIdType(click.ParamType):  # type: ignore[type-arg]  # generic only since click 8.4
    """A task id, which is validated before any request is sent."""

    name = "id"

    def convert(self, value: object, param: click.Parameter | None, ctx: click.Context | None) -> str:
        task_id = trimmed(str(value))
        if not re.fullmatch(TASK_ID_PATTERN, task_id):
            from common.domain.parsing.names import WORDS

            self.fail(f"{value!r} is not a valid task id: it {WORDS[TASK_ID_PATTERN]}.", param, ctx)
        return task_id

    def shell_complete(self, ctx: click.Context, param: click.Parameter, incomplete: str) -> list[CompletionItem]:
        from dts_tools.cli.shell_completion import task_ids

        return task_ids(ctx, incomplete)


class RunType(TaskIdType):
    """The id or name of a run. dts_tools.cli.run_names finds it."""

    def convert(self, value: object, param: click.Parameter | None, ctx: click.Context | None) -> str:
        if not (text := trimmed(str(value))) or not text.isprintable():
            self.fail(f"{value!r} is not a valid task id.", param, ctx)
        # The title of a step, like `release #42 / build`.
        return str(RunName.parse(text.replace(" / ", ".")) or text)


class ProjectType(click.ParamType):  # type: ignore[type-arg]  # generic only since click 8.4
    """The id of a project."""

    name = "id"

    def convert(self, value: object, param: click.Parameter | None, ctx: click.Context | None) -> str:
        from common.features.stage5.teams import projects

        if not projects.PROJECT_ID.fullmatch(project := trimmed(str(value))):
            self.fail(f"{value!r} is not the id of a project: up to 24 small letters and digits, first a letter.")
        return project

    def shell_complete(self, ctx: click.Context, param: click.Parameter, incomplete: str) -> list[CompletionItem]:
        from dts_tools.cli.shell_completion import project_ids

        return project_ids(ctx, incomplete)


class NoteType(click.ParamType):  # type: ignore[type-arg]  # generic only since click 8.4
    """A note or reason. If the user has left it out, click would take the next option for it."""

    name = "text"

    def convert(self, value: object, param: click.Parameter | None, ctx: click.Context | None) -> str:
        if re.fullmatch(r"--?[a-z][a-z-]*(=.*)?", text := str(value)):
            self.fail(f"it needs a text, but {text.partition('=')[0]} looks like the next option.", param, ctx)
        return text


NOTE = NoteType()
PROJECT_ID = ProjectType()
TASK_ID = TaskIdType()
RUN = RunType()


class PairType(click.ParamType):  # type: ignore[type-arg]  # generic only since click 8.4
    """NAME=VALUE. A name that is given twice with different values is refused, because one would be lost."""

    name = "NAME=VALUE"

    def __init__(self, expected: str = "NAME=VALUE") -> None:
        self._expected = expected

    def convert(self, value: object, param: click.Parameter | None, ctx: click.Context | None) -> tuple[str, str]:
        name, sign, text = str(value).partition("=")
        if not sign:
            self.fail(f"{value!r} is not {self._expected}.", param, ctx)
        if ctx and param and ctx.meta.setdefault(f"dts.{ctx.command_path}.{param.name}.{trimmed(name)}", text) != text:
            self.fail(f"{name!r} is given twice, with different values; remove one.", param, ctx)
        return name, text


class LabelType(PairType):
    """One label. Several in one value are refused, because they would become one label that no agent has."""

    def convert(self, value: object, param: click.Parameter | None, ctx: click.Context | None) -> tuple[str, str]:
        from common.text.pairs import has_several_labels

        if has_several_labels(str(value)):
            is_argument = isinstance(param, click.Argument)
            advice = "give each as its own argument" if is_argument else "give --label once for each"
            self.fail(f"{value!r} has several labels; {advice}.", param, ctx)
        return super().convert(value, param, ctx)


class SecondsType(click.ParamType):  # type: ignore[type-arg]  # generic only since click 8.4
    """A number of seconds, or a duration like 5m."""

    name = "duration"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> float:
        from common.text.durations import EXAMPLES, parse_duration

        with suppress(ValueError):
            return float(value)
        seconds = parse_duration(value)
        if seconds is None:
            self.fail(f"{value!r} is not a duration; write seconds, or a duration {EXAMPLES}.", param, ctx)
        return seconds


SECONDS = SecondsType()


def only_once[T](ctx: click.Context, param: click.Parameter, values: Sequence[T]) -> T | None:
    """A callback for an option with `multiple=True` that may be given once. Click would keep only the last value."""
    if len(set(values)) > 1:
        raise click.BadParameter("it is given more than once; keep one.", ctx, param)
    return values[0] if values else None


include_option = click.option(
    "--include",
    metavar="PATH",
    multiple=True,
    help="Send this file, folder or quoted pattern; '!PATH' excludes. See `dts docs files` (repeatable; dts server).",
)
wait_option = click.option("-w", "--wait", is_flag=True, help="Print its output as it comes, and wait for its end.")
no_followers_option = click.option(
    "--no-followers", is_flag=True, help="Don't start the jobs that follow this one through `after` (dts server)."
)
again_option = click.option(
    "--again", is_flag=True, help="Insist, although this work is done or may be. For operators; audited."
)
param_filter_option = click.option(
    "-p",
    "--param",
    "params",
    type=PairType(),
    multiple=True,
    help="Only runs whose parameter has this value (repeatable: with all of them).",
)
json_option = click.option("--json", "as_json", is_flag=True, help="Print one JSON document.")

server_option = click.option(
    "--redis-url",
    metavar="URL",
    envvar="DTS_REDIS_URL",
    show_envvar=True,
    help="The Redis that stores the tasks.  [default: $DTS_REDIS_URL, or that of `dts up`]",
)


def _store_in_context(ctx: click.Context, _: click.Parameter, value: str | None) -> None:
    ctx.meta[API_URL] = value


api_url_option = click.option(
    "--api-url",
    metavar="URL",
    expose_value=False,
    callback=_store_in_context,
    help="Use this API, with the token in DTS_API_TOKEN.  [default: $DTS_API_URL, `dts up`, `dts login`]",
)


def _store_project(ctx: click.Context, param: click.Parameter, values: Sequence[str]) -> None:
    ctx.meta[PROJECT] = only_once(ctx, param, values) or ""


# Only `dts project --help` describes it, because people with one project never need it.
_project_option = click.option(
    "--project",
    type=PROJECT_ID,
    envvar="DTS_PROJECT",
    show_envvar=True,
    multiple=True,
    hidden=True,
    expose_value=False,
    callback=_store_project,
)


def api_option[F: Callable[..., Any]](command: F) -> F:
    """Add --api-url and --project. The command's connection uses both."""
    return api_url_option(_project_option(command))


def tasks_option[F: Callable[..., Any]](command: F) -> F:
    """Add the options for the API and the Redis to use."""
    return server_option(api_option(command))
