"""Shows calls of URLs on pages, and offers `http` to a job that has a generated script instead."""

import json
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from common.domain.errors import InvalidJob
from common.features.stage5.http_call import call_line
from common.text.yaml_files import yaml_text
from stage5_ops.automation.jobs.console.editing.machines import known_machines, no_http_warning
from stage5_ops.automation.jobs.console.editing.url_call import texts_of_call
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.url_scripts import call_of_script, url_scripts, with_http
from stage5_ops.console.page_request import PageRequest


@dataclass(frozen=True, slots=True)
class Conversion:
    """The YAML that replaces each script, by the path of its task; or the `obstacle` to converting the job now."""

    replacements: Mapping[str, str]
    obstacle: str = ""


def conversion_of(visit: PageRequest, job: Mapping[str, Any]) -> Conversion | None:
    """Return None for a job without generated scripts."""
    scripts = url_scripts(job)
    if not scripts:
        return None
    try:
        converted = Job.of_document(with_http(job))
    except InvalidJob as error:
        return Conversion({}, str(error))
    machines = known_machines(visit)
    for task in converted.tasks.values():
        if warning := no_http_warning(machines, task, visit.words):
            return Conversion({}, warning)
    return Conversion({path: yaml_text([{"http": call_of_script(task)}]) for path, task in scripts.items()})


def as_request(task: Mapping[str, Any] | None) -> str:
    """Return the request that a task sends and the answer that it expects, for people to read; '' for a command."""
    call = task and (task.get("http") or call_of_script(task))
    if not call:
        return ""
    texts = texts_of_call(call)
    paragraphs = [f"{call_line(call)}\n{texts['header_lines']}".strip(), texts["body"]]
    if "expect" in call:
        paragraphs.append(f"expect: {json.dumps(call['expect'], ensure_ascii=False)}")
    return "\n\n".join(filter(None, paragraphs))
