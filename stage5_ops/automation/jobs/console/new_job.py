"""The form for a job. It only writes YAML, which is then checked and saved like that of the editor."""

import json
import re
from collections.abc import Iterable, Mapping
from typing import Any, get_args

from common.domain.errors import InvalidJob, InvalidSchedule
from common.features.notifications.receivers import Event
from common.features.queries.overview import AGENT_LABEL
from common.features.stage5.http_call import Method
from common.features.stage5.jobs.parameter_values import typed_value
from common.features.stage5.jobs.periods import ZONED_TYPES
from common.text.decoding import with_unix_lines
from common.text.phrases import id_of, values_of
from common.text.syntax.call_variables import variables_in
from common.text.yaml_files import yaml_text
from stage5_ops.automation.jobs.console.draft import NEW, Draft, Finding
from stage5_ops.automation.jobs.console.editing.machines import known_machines
from stage5_ops.automation.jobs.console.editing.times import RULES, TimesForm, choices_of_times, seconds_in
from stage5_ops.automation.jobs.console.editing.url_call import call_of_texts
from stage5_ops.automation.jobs.values import variable_of
from stage5_ops.console.catalogue import Catalogue
from stage5_ops.console.page_request import PageRequest
from stage5_ops.console.refusals import InvalidField, field_of, fields_in

PARAMETER_ROWS = 10
TYPES = ("text", "integer", "number", "boolean", "choice", "hour", "date", "month", "agent")
_STEP = "run"
TICKED = "machine-"
"""Each box has its own name, because a form that is kept over a login has one value for each."""


class JobForm:
    """What a browser sent, as a draft. `errors` has, by section, the input that the draft can't express."""

    def __init__(self, sent: Mapping[str, str], words: Catalogue, job_id: str = "", revision: str = NEW) -> None:
        self.sent, self._words = {**sent, "name": job_id} if job_id else sent, words
        self.errors: dict[str, Finding] = {}
        self.machines = [name.removeprefix(TICKED) for name in sent if name.startswith(TICKED)]
        self._sections = {"jobId": "name", "schedule": "times", "timezone": "times"}
        self._sections |= {name: name for name in ("title", "description", "params", "repair")} | {"once": "repair"}
        self.document = self._document()
        self.draft = Draft(yaml_text([self.document]), job_id, revision)

    def by_section(self, findings: Iterable[Finding]) -> dict[str, list[Finding]]:
        """Return its errors and the findings in its draft, by the section that they are about, or ''."""
        found = {section: [error] for section, error in self.errors.items()}
        starts = {self.draft.line(path): section for path, section in self._sections.items()} | {0: ""}
        for finding in findings:
            section, message = starts[max(line for line in starts if line <= finding.line)], finding.message
            if id_of(message) == "in-field" and section not in ("", "params"):
                path, why = values_of(message)
                # These fields share one section, so their errors keep the name.
                is_rule = path.removeprefix("schedule.").partition(".")[0] in ("offset", *RULES)
                if not (is_rule or ".http." in path):
                    message = why
            field = fields_in(finding.message) if section in ("command", "times", "repair") else ""
            found.setdefault(section, []).append(Finding(message, is_warning=finding.is_warning, field=field))
        return found

    def _text(self, name: str) -> str:
        return self.sent.get(name, "").strip()

    def _duration(self, name: str) -> str:
        text = self._text(name)
        try:
            if text:
                seconds_in(name, text)
        except InvalidField as error:
            self.errors[name] = Finding(str(error), field=name)
        return text

    def _document(self) -> dict[str, Any]:
        placement = self._placement()
        task = self._work() | placement
        step = self._text("step") or _STEP
        kind, path = ("workflow", f"workflow.tasks.{step}") if "onEach" in task else ("task", "task")
        self._sections |= {kind: "command"} | {f"{path}.{name}": "machines" for name in placement}
        retries = self._text("retries") and typed_value({"type": "integer"}, self._text("retries"))
        limits = {"timeout": self._duration("timeout"), "retries": retries}
        limits["startWithin"] = self._duration("startWithin")
        for name, value in {"cwd": self._text("cwd"), **limits, "secrets": self._secrets()}.items():
            if value:
                task[name], self._sections[f"{path}.{name}"] = value, name
        job: dict[str, Any] = {
            "title": self._text("title"),
            "description": self._text("description"),
            "params": self._parameters(),
            "repair": self._text("repair"),
            "once": re.findall(r"[^\s,，]+", self._text("once")),
            kind: task if kind == "task" else {"tasks": {step: task}},
            "schedule": self._schedule(),
            "hook": self._hook(),
        }
        has_dates = any(parameter["type"] in ZONED_TYPES for parameter in job["params"].values())
        if has_dates and not job["schedule"]:
            job["timezone"] = self._text("timezone")
        if urls := self._text("notify").split():
            # The receivers of a schedule also get its missed times, and the runs that people start.
            owner = "schedule" if job["schedule"] else kind
            job[owner]["notify"] = {"url": urls, "on": list(get_args(Event))} if self._text("successes") else urls
            self._sections[f"{owner}.notify"] = "messages"
        elif self._text("successes"):
            self.errors["messages"] = Finding(self._words("editor.no-receiver"))
        job_id = self._text("name") or self._text("proposed")
        return {"jobId": job_id} | {name: value for name, value in job.items() if value}

    def _hook(self) -> Any:
        """Return the webhook, which the form only keeps. It is changed on its own page."""
        try:
            return json.loads(self._text("hook") or "null")
        except ValueError, RecursionError:
            # The job's model refuses it.
            return self._text("hook")

    def _work(self) -> dict[str, Any]:
        if self._text("start") == "url":
            return {"http": self._call()}
        content = with_unix_lines(self.sent.get("command", ""))
        if self._text("start") == "python":
            return {"type": "PYTHON", "content": content}
        return {"content": content}

    def _call(self) -> dict[str, Any]:
        try:
            call = call_of_texts(self.sent, self._words)
        except InvalidJob as error:
            self.errors["command"] = Finding(error.args[0])
            return {}
        used = {name for name in variables_in(str(call)) if name.startswith("PARAM_")}
        if unset := used - set(map(variable_of, self._parameters())):
            self.errors["command"] = Finding(self._words("editor.no-parameter", variable=min(unset)))
        return call

    def _secrets(self) -> dict[str, str]:
        secrets: dict[str, str] = {}
        for line in filter(str.strip, self._text("secrets").splitlines()):
            variable, _, secret = map(str.strip, line.partition("="))
            if not (variable and secret) or variable in secrets:
                self.errors["secrets"] = Finding(self._words("editor.no-secret"))
            secrets[variable] = secret
        return secrets

    def _placement(self) -> dict[str, Any]:
        how, _, label = self.sent.get("where", "").partition(":")
        name, _, value = label.partition("=")
        labels: dict[str, Any] = {"labels": {name: value}} if label else {}
        if how == "named" and self.machines:
            return {"onEach": self.machines} if self.machines[1:] else {"labels": {AGENT_LABEL: self.machines[0]}}
        if how not in ("", "one", "each"):
            self.errors["machines"] = Finding(self._words("editor.no-machine"))
        return labels | ({"onEach": True} if how == "each" else {})

    def _schedule(self) -> dict[str, Any]:
        try:
            schedule = TimesForm(self.sent, self._words).schedule()
        except InvalidSchedule as error:
            self.errors["times"] = Finding(str(error), field=field_of(error))
            return {}
        if schedule:
            schedule.setdefault("timezone", "UTC")
        return schedule

    def _parameters(self) -> dict[str, Any]:
        parameters: dict[str, Any] = {}
        for row in range(PARAMETER_ROWS):
            name, default = self._text(f"name-{row}"), self.sent.get(f"default-{row}", "")
            parameter: dict[str, Any] = {"type": self._text(f"type-{row}") or "text"}
            if parameter["type"] == "date":
                default = self._text(f"day-{row}") or default
            if parameter["type"] == "choice":
                choices = re.split("[,，]", self._text(f"choices-{row}"))
                parameter["choices"] = [choice.strip() for choice in choices if choice.strip()]
            if not (name or default or parameter.get("choices")):
                continue
            if not name or name in parameters:
                self.errors["params"] = Finding(self._words("editor.own-name"))
            elif default:
                parameter["default"] = typed_value(parameter, default)
            elif self._text("repeat"):
                text = "editor.needs-date" if parameter["type"] == "date" else "editor.needs-default"
                self.errors["params"] = Finding(self._words(text, name=name))
            parameters[name] = parameter
        return parameters


def choices_of(visit: PageRequest, form: JobForm) -> dict[str, object]:
    """Return what the form offers. A machine or label that was chosen stays, even if it is unknown by now."""
    machines = known_machines(visit).labels
    labels = {form.sent.get("where", "").partition(":")[2]}
    for of_machine in machines.values():
        labels.update(f"{name}={value}" for name, value in of_machine.items() if name != AGENT_LABEL)
    fixed = {"methods": get_args(Method), "types": TYPES, "rows": range(PARAMETER_ROWS)}
    # A browser sends the ticked machines in the order of the page, which is the order of a rollout.
    return {
        "machines": [*form.machines, *sorted(machines.keys() - set(form.machines))],
        "labels": sorted(labels - {""}),
        **choices_of_times(visit, form.sent),
        **fixed,
    }
