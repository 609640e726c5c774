"""The form for a job. It only writes YAML, which is then checked and saved like that of the editor. Internal."""

import re
from collections.abc import Iterable, Mapping
from contextlib import suppress
from functools import cache
from typing import Any, get_args
from zoneinfo import available_timezones

from common.domain.errors import DtsError
from common.features.notifications.receivers import Event
from common.features.queries.overview import AGENT_LABEL, Agent
from common.features.stage5.jobs.parameter_values import typed_value
from common.text.decoding import with_unix_lines
from common.text.phrases import id_of, values_of
from common.text.yaml_files import yaml_text
from stage5_ops.agents.enrollment.documents import EnrolledAgent
from stage5_ops.agents.enrollment.operations import Enrollment
from stage5_ops.automation.jobs.console.draft import NEW, Draft, Finding
from stage5_ops.console.catalogue import Catalogue
from stage5_ops.console.page_request import PageRequest

PARAMETER_ROWS = 10
TYPES = ("text", "integer", "number", "boolean", "choice", "date", "agent")
DEFAULTS = {"time": "02:30", "every": "15m", "monthday": "1"}
_STEP = "run"
TICKED = "machine-"
"""Each box has its own name, because a form that is kept over a login has one value for each."""


class JobForm:
    """What a browser sent, as a draft. `errors` has, by section, the input that the draft can't express."""

    def __init__(self, sent: Mapping[str, str], words: Catalogue, job_id: str = "", revision: str = NEW) -> None:
        self.sent, self._words = {**sent, "name": job_id} if job_id else sent, words
        self.errors: dict[str, str] = {}
        self.machines = [name.removeprefix(TICKED) for name in sent if name.startswith(TICKED)]
        self._sections = {"jobId": "name", "description": "description", "params": "params", "schedule": "times"}
        self.document = self._document()
        self.draft = Draft(yaml_text([self.document]), job_id, revision)

    def by_section(self, findings: Iterable[Finding]) -> dict[str, list[Finding]]:
        """Return its errors and the findings in its draft, by the section that they are about, or ''."""
        found = {section: [Finding(message)] for section, message in self.errors.items()}
        starts = {self.draft.line(path): section for path, section in self._sections.items()} | {0: ""}
        for finding in findings:
            section, message = starts[max(line for line in starts if line <= finding.line)], finding.message
            if id_of(message) == "in-field" and section not in ("", "params"):
                message = values_of(message)[1]
            found.setdefault(section, []).append(Finding(message, is_warning=finding.is_warning))
        return found

    def _text(self, name: str) -> str:
        return self.sent.get(name, "").strip()

    def _document(self) -> dict[str, Any]:
        task = {"content": with_unix_lines(self.sent.get("command", "")), **self._placement()}
        step = self._text("step") or _STEP
        kind, path = ("workflow", f"workflow.tasks.{step}") if "onEach" in task else ("task", "task")
        self._sections |= {kind: "command"} | {f"{path}.{name}": "machines" for name in task if name != "content"}
        retries = self._text("retries") and typed_value({"type": "integer"}, self._text("retries"))
        for name, value in (("timeout", self._text("timeout")), ("retries", retries), ("secrets", self._secrets())):
            if value:
                task[name], self._sections[f"{path}.{name}"] = value, name
        job: dict[str, Any] = {
            "description": self._text("description"),
            "params": self._parameters(),
            kind: task if kind == "task" else {"tasks": {step: task}},
            "schedule": self._schedule(),
        }
        if urls := self._text("notify").split():
            # The receivers of a schedule also get its missed times, and the runs that people start.
            owner = "schedule" if job["schedule"] else kind
            job[owner]["notify"] = {"url": urls, "on": list(get_args(Event))} if self._text("successes") else urls
            self._sections[f"{owner}.notify"] = "messages"
        elif self._text("successes"):
            self.errors["messages"] = self._words("editor.no-receiver")
        return {"jobId": self._text("name")} | {name: value for name, value in job.items() if value}

    def _secrets(self) -> dict[str, str]:
        secrets: dict[str, str] = {}
        for line in filter(str.strip, self._text("secrets").splitlines()):
            variable, _, secret = map(str.strip, line.partition("="))
            if not (variable and secret) or variable in secrets:
                self.errors["secrets"] = self._words("editor.no-secret")
            secrets[variable] = secret
        return secrets

    def _placement(self) -> dict[str, Any]:
        how, _, label = self.sent.get("where", "").partition(":")
        name, _, value = label.partition("=")
        labels: dict[str, Any] = {"labels": {name: value}} if label else {}
        if how == "named" and self.machines:
            return {"onEach": self.machines} if self.machines[1:] else {"labels": {AGENT_LABEL: self.machines[0]}}
        if how not in ("", "one", "each"):
            self.errors["machines"] = self._words("editor.no-machine")
        return labels | ({"onEach": True} if how == "each" else {})

    def _schedule(self) -> dict[str, Any]:
        if not (repeat := self._text("repeat")):
            return {}
        if repeat == "every":
            return {"every": self._text("every")}
        return {"cron": self._cron(repeat), "timezone": self._text("timezone") or "UTC"}

    def _cron(self, repeat: str) -> str:
        if repeat == "cron":
            return self._text("cron")
        days = {
            "daily": ("*", "*"),
            "weekdays": ("*", "1-5"),
            "weekly": ("*", self._text("weekday")),
            "monthly": (self._text("monthday"), "*"),
        }
        monthday, weekday = days.get(repeat, ("", ""))
        time = re.fullmatch("([0-9]{1,2}):([0-9]{2})", self._text("time"))
        if not (time and len(monthday.split()) == len(weekday.split()) == 1):
            self.errors["times"] = self._words("editor.no-time")
            return ""
        return f"{int(time[2])} {int(time[1])} {monthday} * {weekday}"

    def _parameters(self) -> dict[str, Any]:
        parameters: dict[str, Any] = {}
        for row in range(PARAMETER_ROWS):
            name, default = self._text(f"name-{row}"), self.sent.get(f"default-{row}", "")
            parameter: dict[str, Any] = {"type": self._text(f"type-{row}") or "text"}
            if parameter["type"] == "choice":
                choices = re.split("[,，]", self._text(f"choices-{row}"))
                parameter["choices"] = [choice.strip() for choice in choices if choice.strip()]
            if not (name or default or parameter.get("choices")):
                continue
            if not name or name in parameters:
                self.errors["params"] = self._words("editor.own-name")
            elif default:
                parameter["default"] = typed_value(parameter, default)
            elif self._text("repeat"):
                self.errors["params"] = self._words("editor.needs-default", name=name)
            parameters[name] = parameter
        return parameters


def choices_of(visit: PageRequest, form: JobForm) -> dict[str, Iterable[object]]:
    """Return what the form offers. A machine or label that was chosen stays, even if it is unknown by now."""
    machines, labels = set(form.machines), {form.sent.get("where", "").partition(":")[2]}
    agents: list[Agent | EnrolledAgent] = []
    with suppress(DtsError):
        agents += visit.overview()["agents"]
        # The overview has no labels for a machine that is off.
        agents += Enrollment.on(visit.context.service).list_joined_agents()
    for agent in agents:
        machines.add(agent["agent"])
        labels.update(f"{name}={value}" for name, value in (agent["labels"] or {}).items() if name != AGENT_LABEL)
    fixed = {"zones": _zones(), "types": TYPES, "rows": range(PARAMETER_ROWS)}
    # A browser sends the ticked machines in the order of the page, which is the order of a rollout.
    return {
        "machines": [*form.machines, *sorted(machines - set(form.machines))],
        "labels": sorted(labels - {""}),
        **fixed,
    }


@cache
def _zones() -> list[str]:
    return sorted(available_timezones())
