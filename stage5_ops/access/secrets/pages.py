"""Secrets in the console. A value is never put into a page, not even into a form that was refused."""

import re
from collections.abc import Mapping, Sequence

from flask import Response, request

from common.domain.errors import Rejected
from common.features.operations.declarations import role_of
from common.text.pairs import parse_labels
from common.text.phrases import phrase
from stage4_api.api.handling.problems import NOT_FOUND, Problem
from stage5_ops.access.secrets.documents import ListedSecret
from stage5_ops.access.secrets.flaws import trimmed
from stage5_ops.access.secrets.models import SecretChange, check_name
from stage5_ops.access.secrets.operations import StoreSecrets
from stage5_ops.access.secrets.store import SecretError
from stage5_ops.access.secrets.transport import is_confidential
from stage5_ops.console.formats import quote_code
from stage5_ops.console.merging import CHANGED_MEANWHILE, Merge, merge, seen_texts
from stage5_ops.console.page_request import FlashMessage, PageRequest, PageRoute
from stage5_ops.console.translation import translated

_SHOWN = ("name", "jobs", "labels", "anyTask", "editing", "trim")
"""The fields of the form that may be shown again."""
_ACCESS = ("jobs", "labels", "anyTask")


def show_secrets(visit: PageRequest) -> Response:
    """Show the secrets, and a form for a new one or for the one in `edit`."""
    secrets, form = _secrets(visit), dict.fromkeys(_SHOWN, "")
    if edited := next((secret for secret in secrets if secret["name"] == request.args.get("edit")), None):
        stored = _texts(edited)
        return _page(visit, 200, secrets, form | stored | {"name": edited["name"], "editing": "1"}, seen=stored)
    return _page(visit, 200, secrets, form)


def show_secret(visit: PageRequest) -> Response:
    """Show the jobs and schedules that name a secret."""
    name = visit.path["name"][:200]
    used = StoreSecrets.on(visit.context.service).secret_users(name)
    if used is None:
        raise Problem(NOT_FOUND, visit.words("secrets.gone", name=name))
    return visit.page("secret.html", live=False, used=used)


def put_secret(visit: PageRequest) -> Response:
    """Create or change a secret."""
    form, secrets = {field: request.form.get(field, "").strip()[:5000] for field in _SHOWN}, _secrets(visit)
    name = form["name"]
    seen = seen_texts()
    current = next((_texts(secret) for secret in secrets if secret["name"] == name), {})
    if seen and not current:
        return _page(visit, CHANGED_MEANWHILE, secrets, form | {"editing": ""}, wrong=visit.words("merge.removed"))
    merged = _merged(visit, current | seen, form, current)
    if form["editing"] and merged.conflicts:
        return _page(visit, CHANGED_MEANWHILE, secrets, form | merged.fields, seen=current, merge=merged)
    try:
        check_name(name)
        if not form["editing"] and current:
            raise SecretError(phrase("secret.taken", "the secret {} exists already; choose Edit to change it", name))
        changed = [field for field in _ACCESS if merged.fields[field] != current.get(field)]
        stored = StoreSecrets.on(visit.context.service).put_secret(name, _change(form, changed), visit.by)
        if stored is None:
            raise SecretError(phrase("secret.no-value", "a new secret needs a value"))
    except Rejected as error:
        return _page(visit, 422, secrets, form, seen=seen, wrong=str(error))
    messages = [FlashMessage("secrets.stored", values={"name": name, "version": stored["version"]}), *merged.messages]
    if not (stored["jobs"] or stored["anyTask"] or stored.get("projects")):
        messages.append(FlashMessage("secrets.unusable", "note"))
    for warning in stored.get("warnings", ()):
        text = quote_code(translated(warning["message"], visit.words))
        # It must fit into a cookie. The command at its end would take the secret from jobs if it were cut.
        text = text if len(text) < 1000 else f"{text.partition('dts secret')[0][:500]}…"
        messages.append(FlashMessage("secrets.warning", "note", {"text": text}))
    return visit.then("/secrets", *messages)


def ask_to_remove_secret(visit: PageRequest) -> Response:
    """Show what removing a secret would do, from a dry run."""
    name = visit.path["name"][:200]
    result = StoreSecrets.on(visit.context.service).preview_remove_secret(name, False)
    if result is None:
        raise Problem(NOT_FOUND, visit.words("secrets.gone", name=name))
    return visit.page("secret-removal.html", live=False, used=result)


def remove_secret(visit: PageRequest) -> Response:
    """Remove a secret. If something has begun to need it since the question, ask again."""
    name, force = request.form.get("name", "")[:200], bool(request.form.get("force"))
    result = StoreSecrets.on(visit.context.service).remove_secret(name, force, visit.by)
    if result is None:
        return visit.then("/secrets", FlashMessage("secrets.gone", "note", {"name": name}))
    if not result["removed"]:
        return visit.page("secret-removal.html", 409, live=False, used=result)
    return visit.then("/secrets", FlashMessage("secrets.removed", values={"name": name}))


def _texts(secret: ListedSecret) -> dict[str, str]:
    """Return the fields of the form for a stored secret. The version stands for its value."""
    return {
        "jobs": ", ".join(secret["jobs"]),
        "labels": ", ".join(f"{name}={value}" for name, value in secret["labels"].items()),
        "anyTask": "1" if secret["anyTask"] else "",
        "version": str(secret["version"]),
    }


def _has_value() -> bool:
    return bool(request.form.get("value") or request.form.get("lines"))


def _merged(visit: PageRequest, seen: Mapping[str, str], form: Mapping[str, str], current: Mapping[str, str]) -> Merge:
    version = visit.words("secrets.new-value") if _has_value() else seen.get("version", "")
    return merge(seen, {field: form[field] for field in _ACCESS} | {"version": version}, current)


def _change(form: Mapping[str, str], changed: Sequence[str]) -> SecretChange:
    """Return the value and the changed fields of the form. The others stay as they are stored."""
    # Browsers send the lines of a text area with CRLF.
    line, lines = request.form.get("value", ""), request.form.get("lines", "").replace("\r\n", "\n")
    if line and lines:
        raise SecretError(phrase("secret.two-values", "fill in only one of the two fields for the value"))
    if lines and not lines.endswith("\n") and "\n" in lines:
        # Pasting often loses it, and OpenSSH refuses a key without it.
        lines += "\n"
    if (line or lines) and not is_confidential(request.environ):
        raise SecretError(phrase("secret.no-tls", "the value was not stored, because the connection has no TLS"))
    pairs = parse_labels(form["labels"])
    if not all(equals for _, equals, _ in pairs) or len({name for name, _, _ in pairs}) < len(pairs):
        raise SecretError(phrase("secret.bad-labels", "write labels like role=db, zone=a, and each name only once"))
    access = {"jobs": re.findall(r"[^\s,，]+", form["jobs"]), "labels": {name: value for name, _, value in pairs}}
    value = line or lines or None
    if value and form["trim"]:
        value = trimmed(value)
    fields = {"anyTask": bool(form["anyTask"]), **access}
    return SecretChange.of({"value": value} | {field: fields[field] for field in changed})


def _secrets(visit: PageRequest) -> list[ListedSecret]:
    return StoreSecrets.on(visit.context.service).list_secrets()["secrets"]


def _page(
    visit: PageRequest, status: int, secrets: list[ListedSecret], form: Mapping[str, str], **values: object
) -> Response:
    confidential = is_confidential(request.environ)
    values["had_value"] = _has_value()
    return visit.page(
        "secrets.html", status, live=False, secrets=secrets, form=form, confidential=confidential, **values
    )


PAGES = [
    PageRoute("GET", "/secrets", role_of(StoreSecrets.list_secrets), show_secrets, menu="secrets"),
    PageRoute("GET", "/secrets/<name>", role_of(StoreSecrets.secret_users), show_secret),
    PageRoute("POST", "/secrets", role_of(StoreSecrets.put_secret), put_secret, tall=True),
    PageRoute("GET", "/secrets/<name>/remove", role_of(StoreSecrets.preview_remove_secret), ask_to_remove_secret),
    PageRoute("POST", "/secrets/remove", role_of(StoreSecrets.remove_secret), remove_secret),
]
