"""DefinitionCheck: checks the stored jobs and schedules when one of them, a calendar or a secret changes. Internal."""

from collections.abc import Sequence

from stage5_ops.access.secrets.store import SecretStore
from stage5_ops.base.problems import Problem, ProblemKind
from stage5_ops.system.problems.finding.definitions import mistakes
from stage5_ops.system.problems.finding.definitions.outlines import Outline, read_outlines
from stage5_ops.system.problems.finding.definitions.secrets import lost_keys, unusable_secrets
from stage5_ops.system.problems.finding.store import SurveyStore
from stage5_ops.system.problems.finding.survey import DAY, Survey


class DefinitionCheck:
    """Reads only the definitions that have changed since the last round."""

    KINDS = (ProblemKind.SECRET_UNUSABLE, *mistakes.KINDS)

    def __init__(self) -> None:
        self._versions: set[str] = set()
        self._day = 0.0
        self._keys: dict[str, frozenset[str]] = {}
        self._outlines: dict[str, Outline] = {}
        """By their versions."""
        self._found: Sequence[Problem] = ()

    def find(self, survey: Survey) -> Sequence[Problem]:
        # The day counts, because calendars are checked for a year from today.
        versions, day = SurveyStore(survey.store).versions(), survey.now // DAY
        keys = SecretStore(survey.store).managers()
        if (versions, day, keys) != (self._versions, self._day, self._keys):
            outlines = self._read(survey, versions)
            self._found = [
                *lost_keys(survey, keys),
                *unusable_secrets(survey, outlines),
                *mistakes.withheld_results(survey, outlines),
                *mistakes.empty_parameters(survey, outlines),
                *mistakes.skipped_days(survey, outlines),
            ]
            self._versions, self._day, self._keys = versions, day, keys
        return self._found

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
