"""A workflow in a file, in JSON or YAML."""

from collections.abc import Callable
from typing import Any

from common.domain.errors import InvalidTask, InvalidWorkflow
from common.features.workflows.workflow import Workflow
from common.text.yaml_files import parse_typed_documents


def parse_workflow(text: str, name: str, prepare: Callable[[Any], Any] = lambda fields: fields) -> Workflow:
    """Read the workflow of a file. Raises InvalidWorkflow, which names the file.

    `prepare` converts its fields before they are validated.
    """
    found = parse_typed_documents(text, name, InvalidWorkflow)
    if len(found) != 1 or not isinstance(found[0], dict):
        what = f"{len(found)} documents" if len(found) != 1 else f"{str(found[0])[:50]!r}"
        raise InvalidWorkflow(f"{name}: has {what}, not one workflow; write one like `tasks: {{a: {{content: date}}}}`")
    try:
        workflow = Workflow.of(prepare(found[0]))
        workflow.check_size()
    except (InvalidWorkflow, InvalidTask) as error:
        raise InvalidWorkflow(f"{name}: {error}") from None
    return workflow
