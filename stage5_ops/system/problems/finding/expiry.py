"""Certificates, tokens and calendars that are about to expire, or have expired."""

import os
import shlex
from collections.abc import Iterator
from datetime import date
from functools import lru_cache, partial

from common.features.stage5.teams.projects import DEFAULT_PROJECT
from common.process.tokens import Token, read_tokens
from common.text.phrases import phrase
from common.text.timestamps import from_seconds, to_seconds_or_zero
from stage5_ops.access.tokens.documents import TokenRecord
from stage5_ops.access.tokens.store import TokenStore, token_of
from stage5_ops.automation.calendars.expiry import utc_day
from stage5_ops.automation.calendars.working_days import expiring_calendars
from stage5_ops.base.problems import Problem, ProblemKind
from stage5_ops.system.problems.finding.survey import DAY, Survey, minute

WARN_DAYS = 14
LAST_PART = 0.25
"""A certificate or token with a short life is a problem only in this part of it."""
CERTIFICATES = [
    *(f"{peer}_{file}" for peer in ("api", "rpc", "redis", "zookeeper", "kafka") for file in ("certificate", "ca")),
    "smtp_ca",
]
"""The settings that name PEM files."""


def certificates(survey: Survey) -> Iterator[Problem]:
    """Check the files in this task-manager's settings."""
    paths = {getattr(survey.settings, name): name for name in reversed(CERTIFICATES)}
    paths.pop(None, None)
    for path, name in paths.items():
        setting = f"DTS_{name.upper()}"
        try:
            periods = _periods(path.read_bytes())
        except FileNotFoundError, PermissionError:
            # Perhaps only the process that uses it has it.
            continue
        except OSError, ValueError:
            # It is being replaced.
            yield from survey.earlier(ProblemKind.CERTIFICATE_EXPIRES, setting)
            continue
        # A bundle of CAs may keep old ones beside their successors.
        ends, begins = max(periods) if name.endswith("_ca") else periods[0]
        if ends - survey.now > min(WARN_DAYS * DAY, (ends - begins) * LAST_PART):
            continue
        file, end = str(path), minute(from_seconds(ends))
        if ends > survey.now:
            summary = phrase("found.certificate", "The certificate in {} ({}) expires on {}.", file, setting, end)
        else:
            summary = phrase("found.certificate-over", "The certificate in {} ({}) expired on {}.", file, setting, end)
        if name == "api_certificate":
            advice = phrase("found.api-certificate-do", "Renew it, and replace the file. dts needs no restart.")
        else:
            advice = phrase("found.certificate-do", "Renew it, replace the file, and restart the processes of dts.")
        yield Problem(ProblemKind.CERTIFICATE_EXPIRES, setting, summary, advice)


def tokens(survey: Survey) -> Iterator[Problem]:
    """Check the tokens in the store and in DTS_API_TOKENS."""
    for record in survey.own("tokens", lambda: TokenStore(survey.store).records(), _project_of):
        if token := token_of(record):
            yield from _token(survey, token, utc_day(to_seconds_or_zero(record["createdAt"])), "")
        else:
            yield from survey.earlier(ProblemKind.TOKEN_EXPIRES, record["name"])
    # The file may be only on the machines of the task-apis.
    if survey.project == DEFAULT_PROJECT and (file := survey.settings.api_tokens) and os.access(file, os.R_OK):
        for token in read_tokens(file)[0]:
            yield from _token(survey, token, date.min, f" --file {shlex.quote(str(file.absolute()))}")


def calendars(survey: Survey) -> Iterator[Problem]:
    """Check the calendars that schedules use."""
    read = partial(expiring_calendars, survey.store)
    for calendar in survey.own("calendars", read, lambda calendar: survey.project_of(calendar["name"])):
        name, until = calendar["name"], calendar["until"]
        if calendar["expired"]:
            text = "The calendar {} expired after {}, so its schedules may run on holidays."
            summary = phrase("found.calendar-over", text, name, until)
        else:
            summary = phrase("found.calendar", "The calendar {} is valid only until {}.", name, until)
        text = (
            "Import it again, or add the later days: `dts calendar set {} --holiday DAY --valid-until DAY`. "
            "If `dts apply` manages it, change its file instead."
        )
        advice = phrase("found.calendar-do", text, name)
        yield Problem(ProblemKind.CALENDAR_EXPIRES, name, summary, advice, page=f"/calendars/{name}")


def _project_of(record: TokenRecord) -> str:
    """A token of several projects is a problem of the server."""
    projects = record.get("projects") or ()
    return projects[0] if len(projects) == 1 else DEFAULT_PROJECT


def _token(survey: Survey, token: Token, created: date, place: str) -> Iterator[Problem]:
    # A token for a few days is meant to expire.
    if not token.until or (life := (token.until - created).days) <= WARN_DAYS:
        return
    left = (token.until - utc_day(survey.now)).days
    if left > min(WARN_DAYS, life * LAST_PART):
        return
    if left >= 0:
        summary = phrase("found.token", "The token {} is valid only until {}.", token.name, str(token.until))
    elif left >= -WARN_DAYS or survey.earlier(ProblemKind.TOKEN_EXPIRES, token.name):
        summary = phrase("found.token-over", "The token {} expired after {}.", token.name, str(token.until))
    else:
        return
    options = f"--role {token.role}" + "".join(f" --job {shlex.quote(job)}" for job in token.jobs)
    projects = "".join(f" --project {grant.project}" for grant in token.grants if grant.project)
    if token.stored:
        options += projects or " --all-projects"
    text = "If it is still needed, give its users a new one: `dts token add NAME {}`. Then run `dts token revoke {}`."
    advice = phrase("found.token-do", text, options + place, token.name + place)
    yield Problem(ProblemKind.TOKEN_EXPIRES, token.name, summary, advice, page="/tokens" if token.stored else "")


@lru_cache(len(CERTIFICATES))
def _periods(pem: bytes) -> list[tuple[float, float]]:
    """Return the end and the beginning of each certificate. Raises ValueError if there is none."""
    # Imported here, because a system without TLS doesn't need its memory.
    from cryptography import x509

    return [
        (certificate.not_valid_after_utc.timestamp(), certificate.not_valid_before_utc.timestamp())
        for certificate in x509.load_pem_x509_certificates(pem)
    ]
