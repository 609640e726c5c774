"""DefinitionCheck: checks the stored jobs and schedules when one of them, a calendar or a secret changes."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial

from common.features.stage5.teams.projects import DEFAULT_PROJECT
from common.features.stage5.teams.store import Project
from stage5_ops.access.secrets.store import SecretStore
from stage5_ops.automation.pause_records.store import PauseStore
from stage5_ops.base.problems import Problem, ProblemKind
from stage5_ops.system.problems.finding.definitions import mistakes
from stage5_ops.system.problems.finding.definitions.outlines import Outline, read_outlines
from stage5_ops.system.problems.finding.definitions.secrets import lost_keys, unusable_receivers, unusable_secrets
from stage5_ops.system.problems.finding.store import SurveyStore
from stage5_ops.system.problems.finding.survey import DAY, Survey


class DefinitionCheck:
    """Reads only the definitions that have changed since the last round."""

    KINDS = (ProblemKind.SECRET_UNUSABLE, *mistakes.KINDS)

    def __init__(self) -> None:
        self._versions: set[str] = set()
        self._day = 0.0
        self._retired: set[str] = set()
        """The jobs whose pause has no end."""
        self._keys: dict[str, frozenset[str]] = {}
        self._outlines: dict[str, Outline] = {}
        """By their versions."""
        self._projects: Mapping[str, Project] = {}
        self._found: dict[str, Sequence[Problem]] = {}
        """By project."""

    def find(self, survey: Survey) -> Sequence[Problem]:
        survey.once("definitions", lambda: self._forget_if_changed(survey))
        if survey.project not in self._found:
            read = partial(self._read, survey, self._versions)
            outlines = survey.own("outlines", read, lambda outline: survey.project_of(outline.id))
            outlines = list(map(self._with_pause, outlines))
            self._found[survey.project] = [
                *(lost_keys(survey, self._keys) if survey.project == DEFAULT_PROJECT else ()),
                *unusable_secrets(survey, outlines),
                *unusable_receivers(survey),
                *mistakes.withheld_results(survey, outlines),
                *mistakes.empty_parameters(survey, outlines),
                *mistakes.skipped_days(survey, outlines),
            ]
        return self._found[survey.project]

    def _with_pause(self, outline: Outline) -> Outline:
        return replace(outline, automatic=False) if (outline.job or outline.id) in self._retired else outline

    def _forget_if_changed(self, survey: Survey) -> None:
        retired = {job_id for job_id, pause in PauseStore(survey.store).paused_jobs().items() if not pause["endsAt"]}
        if retired != self._retired:
            self._retired = retired
            self._found = {}
        # The day counts, because calendars are checked for a year from today.
        versions, day = SurveyStore(survey.store).versions(), survey.now // DAY
        keys = SecretStore(survey.store).managers()
        if (versions, day, keys, survey.projects) != (self._versions, self._day, self._keys, self._projects):
            self._versions, self._day, self._keys, self._projects = versions, day, keys, survey.projects
            self._found = {}

    def _read(self, survey: Survey, versions: set[str]) -> list[Outline]:
        changed: dict[str, dict[str, str]] = {"job": {}, "schedule": {}}
        for version in versions - self._outlines.keys():
            kind, _, rest = version.partition(" ")
            if kind in changed:
                changed[kind][rest.partition(" ")[0]] = version
        self._outlines = {version: outline for version, outline in self._outlines.items() if version in versions}
        for outline in read_outlines(survey.store, list(changed["job"]), list(changed["schedule"])):
            if outline.id in changed[outline.kind]:
                self._outlines[changed[outline.kind][outline.id]] = outline
        return [self._outlines[version] for version in sorted(self._outlines)]
