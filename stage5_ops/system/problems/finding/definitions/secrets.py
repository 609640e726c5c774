"""Finds the secrets that jobs, schedules, hooks or receivers name, but can't use."""

from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from common.features.notifications.receivers import secret_of, secrets_of_receivers
from common.features.stage5.teams.projects import DEFAULT_PROJECT
from common.text.name_patterns import MAX_PATTERNS, matches
from common.text.phrases import phrase
from stage5_ops.access.secrets.checks import job_options
from stage5_ops.access.secrets.store import Record, SecretStore
from stage5_ops.automation.notifications.delivery.sender import default_receivers
from stage5_ops.base.problems import Problem, ProblemKind
from stage5_ops.system.problems.finding.definitions.outlines import Outline, SecretUse
from stage5_ops.system.problems.finding.survey import Survey, in_project, listed, sentences
from stage5_ops.system.problems.finding.waiting import MOST_RUNS


class _User(NamedTuple):
    """A job, a schedule or DTS_NOTIFY_URL, with one use of a secret."""

    name: str
    job: str
    use: SecretUse
    unattended: bool = True
    """False if only a person can start it. That person gets the refusal, so a draft or a retired job is no problem."""
    schedules: Sequence[str] = ()

    def is_allowed(self, record: Record) -> bool:
        return record.any_task or bool(self.job and matches(record.jobs, self.job))

    def fits_labels(self, record: Record) -> bool:
        if self.use.labels is None:
            return not record.labels
        own = {label: value for label, value in self.use.labels.items() if isinstance(value, str)}
        return all(own.get(label, value) == value for label, value in record.labels.items())


def lost_keys(survey: Survey, keys: Mapping[str, frozenset[str]]) -> Iterator[Problem]:
    """Yield one problem for all secrets that a task-manager can't decrypt. `keys` has the key ids of each manager."""
    if not keys:
        yield from survey.earlier(ProblemKind.SECRET_UNUSABLE)
        return
    needed = {secret.name: secret.record.key for secret in SecretStore(survey.store).all() if secret.record.key}
    if managers := sorted(manager for manager, held in keys.items() if not held.issuperset(needed.values())):
        names = [name for name, key in needed.items() if any(key not in held for held in keys.values())]
        text = "The key file of {} can't decrypt these secrets, so the runs, hooks or messages that need them fail: {}."
        summary = phrase("found.lost-key", text, listed(managers), listed(names))
        text = (
            "Put back a copy of the key file. Without a copy, make a new file and set the secrets again: "
            "`dts docs secrets#if-the-key-file-is-lost-or-wrong`."
        )
        yield Problem(ProblemKind.SECRET_UNUSABLE, "", summary, phrase("found.lost-key-do", text), page="/secrets")


def unusable_secrets(survey: Survey, outlines: Sequence[Outline]) -> Iterator[Problem]:
    """Yield one problem for each secret, with one command that gives it back to all its users."""
    by_secret: dict[str, list[_User]] = {}
    for user in _users(survey, outlines):
        by_secret.setdefault(user.use.secret, []).append(user)
    stored = SecretStore(survey.store).read(by_secret)
    for name, users in by_secret.items():
        record = stored[name].record if name in stored else Record()
        refused = [user for user in users if not (user.is_allowed(record) and user.fits_labels(record))]
        if refused := [user for user in refused if user.unattended]:
            yield _problem(name, record, refused)


def unusable_receivers(survey: Survey) -> Iterator[Problem]:
    """Yield a problem for each secret in the project's `notify` that is missing, or is only for some agents."""
    names = list(secrets_of_receivers(survey.projects[survey.project].notify))
    stored = SecretStore(survey.store).read(names) if names else {}
    for name in names:
        if name not in stored:
            text = "The secret {} does not exist, so that receiver of the project {} gets no messages."
            summary, command = phrase("team.no-secret", text, name, survey.project), f"dts secret set {name}"
        elif stored[name].record.labels:
            text = "The secret {} is only for some agents, so that receiver of the project {} gets no messages."
            summary, command = phrase("team.secret", text, name, survey.project), f"dts secret allow {name} --any-agent"
        else:
            continue
        text = "As an admin, run `{}`, then `{}`. The secret's value is the URL of the receiver."
        advice = phrase("team.secret-do", text, command, in_project("dts notify test", survey.project))
        yield Problem(ProblemKind.SECRET_UNUSABLE, name, summary, advice, page="/secrets")


def _users(survey: Survey, outlines: Sequence[Outline]) -> Iterator[_User]:
    for receiver in default_receivers(survey.settings) if survey.project == DEFAULT_PROJECT else ():
        if name := secret_of(receiver.url):
            yield _User("DTS_NOTIFY_URL", "", SecretUse(name))
    started = _started_jobs(outlines)
    for outline in outlines:
        for use in outline.secrets:
            if outline.kind == "schedule":
                yield _User(outline.id, outline.job, use, outline.automatic, [outline.id])
            else:
                # No run is refused because of its receiver, so nobody would notice that one.
                unattended = outline.id in started or use.labels is None
                yield _User(outline.id, outline.job, use, unattended, started.get(outline.id, ()))


def _started_jobs(outlines: Sequence[Outline]) -> dict[str, list[str]]:
    """Return the jobs that run without a person, also as steps at any depth, each with the schedules that run it."""
    steps = {outline.id: outline.step_jobs for outline in outlines if outline.kind == "job"}
    started: dict[str, list[str]] = {}
    for outline in (outline for outline in outlines if outline.automatic):
        reached, new = set[str](), {outline.job, *outline.step_jobs}
        while new:
            reached |= new
            new = {step for job in new for step in steps.get(job, ())} - reached
        for job in reached:
            started.setdefault(job, []).extend([outline.id] if outline.kind == "schedule" else [])
    return started


def _problem(name: str, record: Record, users: Sequence[_User]) -> Problem:
    names = listed(sorted({user.name for user in users}))
    if record.sealed:
        text = "{1} may not use the secret {0}, so the runs, hooks or messages that need it fail."
        summary, command = phrase("found.secret", text, name, names), f"dts secret allow {name}"
    else:
        text = "The secret {0} does not exist, so the runs, hooks or messages of {1} that need it fail."
        summary, command = phrase("found.no-secret", text, name, names), f"dts secret set {name}"
    # `--job` replaces the earlier jobs, so the command repeats them.
    if denied := sorted({user.job for user in users if not user.is_allowed(record)}):
        command += " --any-task" if "" in denied else f" {job_options(_patterns(record.jobs, denied))}"
    if not all(user.fits_labels(record) for user in users):
        command += " --any-agent"
    text = "If it is still needed there, run `{}` as an admin. Otherwise remove the secret from {}."
    advice: str = phrase("found.secret-do", text, command, names)
    if "" in denied:
        advice = sentences(advice, phrase("found.any-task", "With --any-task, operators can read the secret."))
    elif len(record.jobs) + len(denied) > MAX_PATTERNS:
        text = "A secret can't list so many jobs, so check which other jobs the patterns with * allow."
        advice = sentences(advice, phrase("found.wider", text))
    return Problem(
        ProblemKind.SECRET_UNUSABLE,
        name,
        summary,
        advice,
        page="/secrets",
        # Each scan reads the receivers of these schedules.
        schedules=tuple(sorted({schedule for user in users for schedule in user.schedules})[:MOST_RUNS]),
        jobs=tuple(sorted({user.job for user in users if user.job})),
    )


def _patterns(allowed: Sequence[str], denied: Sequence[str]) -> list[str]:
    """Return patterns for all these jobs. If a secret can't have so many, the longest ones get a `*` as their end."""
    patterns = [*allowed, *denied]
    while len(patterns) > MAX_PATTERNS:
        longest = max(len(pattern.rstrip("*")) for pattern in patterns)
        patterns = sorted(
            {f"{name[: longest - 1]}*" if len(name.rstrip("*")) == longest else name for name in patterns}
        )
    return patterns
