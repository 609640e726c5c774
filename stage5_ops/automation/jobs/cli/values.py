"""Gets the values for a run: from the command line and, on a terminal, by asking for the missing ones."""

import shlex
import sys
from collections.abc import Mapping

import click
from pydantic import ValidationError

from common.features.stage5.jobs.parameter_values import Value, list_warning
from dts_client.param_texts import as_text
from dts_tools.output.console import Cell, one_line, print_note
from stage5_ops.automation.jobs.cli.views import about_job, takes
from stage5_ops.automation.jobs.documents import JobDocument
from stage5_ops.automation.jobs.parameters import Parameter
from stage5_ops.automation.jobs.values import problems_of
from stage5_ops.base.refusals import WrongInput


def parameters_of(job: JobDocument) -> dict[str, Parameter]:
    """Return the parameters in a job's document."""
    try:
        return {
            name: _with_agents(job, name, Parameter.model_validate(parameter))
            for name, parameter in (job.get("params") or {}).items()
        }
    except ValidationError:
        raise WrongInput(
            f"{job['jobId']} has a kind of parameter that this version of dts does not know. Upgrade dts on this "
            "machine, or use the console"
        ) from None


def _with_agents(job: JobDocument, name: str, parameter: Parameter) -> Parameter:
    """Return a parameter that takes agents as a choice of those that it allows now, and any other as it is."""
    agents = [agent["agent"] for agent in job.get("allowedAgents", {}).get(name, ())]
    field = "of" if parameter.type == "list" else "type"
    return parameter.model_copy(update={field: "choice", "choices": agents}) if agents else parameter


def values_for(job: JobDocument, typed: Mapping[str, str]) -> dict[str, Value]:
    """Convert text by the types of the job's parameters. Raises WrongInput, which names each wrong parameter.

    If required ones are missing and there is a terminal, this asks for all that were not given.
    """
    parameters = parameters_of(job)
    values = {name: parameters[name].from_text(text) if name in parameters else text for name, text in typed.items()}
    problems = problems_of(parameters, values)
    missing = [name for name, parameter in parameters.items() if parameter.required and name not in values]
    if missing and len(problems) == len(missing) and _on_terminal():
        print_note(Cell(job["jobId"], "bold"), about_job(job))
        values |= _ask({name: parameter for name, parameter in parameters.items() if name not in values})
        print_note(Cell(f"The same without questions: {command_for(job['jobId'], values)}", "dim"))
    elif problems:
        lines = "".join(f"\n  {one_line(name)} {one_line(problem)}" for name, problem in problems.items())
        raise WrongInput(f"{job['jobId']} was not started. Give each parameter as -p NAME=VALUE:{lines}")
    return values


def command_for(job_id: str, values: Mapping[str, Value]) -> str:
    """Return the command line that starts a run with these values."""
    options = (word for name, value in values.items() for word in ("-p", f"{name}={as_text(value)}"))
    return shlex.join(["dts", "run", job_id, *options])


def _on_terminal() -> bool:
    # Not stdout, so that `dts run report --wait > report.csv` asks, too.
    return sys.stdin.isatty() and sys.stderr.isatty()


def _ask(parameters: Mapping[str, Parameter]) -> dict[str, Value]:
    """Return the answers, without the parameters that keep their default."""
    answers = {name: _ask_for(name, parameter) for name, parameter in parameters.items()}
    return {name: value for name, value in answers.items() if value is not None}


def _ask_for(name: str, parameter: Parameter) -> Value | None:
    print_note()
    print_note(*filter(None, [parameter.title, parameter.description]), Cell(f"({takes(parameter)})", "dim"))
    if parameter.type == "list":
        example = {"text": '["a", "b"]', "number": "[1.5, 2]"}.get(parameter.of, "a,b")
        print_note(Cell(f"Write several items like {example}", "dim"))
    default = "" if parameter.required else f" [{one_line(as_text(parameter.default))}]"
    while True:
        click.echo(f"{name}{default}: ", nl=False, err=True)
        line = sys.stdin.readline()
        if not line.endswith("\n"):
            raise click.Abort
        text = line.removesuffix("\n")
        if not text and not parameter.required:
            return None
        value = parameter.from_text(text)
        problem = parameter.problem(value) if text or parameter.may_be_empty else "is required"
        if not problem:
            if warning := list_warning(vars(parameter), text):
                print_note(f"Warning: {name} {warning}.")
            return value
        print_note(Cell(f"{name} {problem}.", "red"))
