"""Says in words what the entries of the audit log record, like "Deleted the job report".

The text `audit.did.<verb>` has {what}, like "the job report" or "3 jobs (a, b, c)", or {names} without the noun.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from urllib.parse import quote

from markupsafe import Markup, escape

from common.features.audit.entry import AGAIN, NO_FOLLOWERS, AuditDocument
from stage5_ops.console.catalogue import Catalogue
from stage5_ops.console.codes import problem_name
from stage5_ops.console.formats import format_run_ids

NAMED = 5
FOLDED = 250
"""How many objects a sentence names, and how many more are folded below it."""
_DID = "audit.did."
_OPTIONS = {AGAIN: "audit.again", NO_FOLLOWERS: "audit.no-followers"}
"""The text that adds an option to a sentence."""
_PAGES = {
    "task": "/tasks/",
    "workflow": "/workflows/",
    "schedule": "/schedules/",
    "job": "/jobs/",
    "calendar": "/calendars/",
    "repair": "/repairs/",
}
"""Where the objects of a verb have their pages, by the first part of the verb."""


@dataclass(frozen=True, slots=True)
class Sentence:
    """What a request did with one verb. It has `more` objects than it names, and `folded` lists the first of them."""

    verb: str
    text: Markup
    more: int
    folded: Markup


def sentences(entries: Sequence[AuditDocument], words: Catalogue) -> Iterator[Sentence]:
    """Yield the sentences for the entries of one request, in the order in which things happened."""
    objects: dict[tuple[str, tuple[str, ...], tuple[str, ...]], list[str]] = {}
    for entry in reversed(entries):
        own, others = _split_ids(entry, words)
        options = tuple(option for option in _OPTIONS if option in entry.get("options", ()))
        objects.setdefault((entry["verb"], tuple(others), options), []).extend(own)
    for (verb, other_ids, options), ids in objects.items():
        sentence = _sentence(verb, list(dict.fromkeys(ids)), other_ids, words)
        for option in options:
            sentence = replace(sentence, text=escape(words.get(_OPTIONS[option])).format(did=sentence.text))
        yield sentence


def known_verbs(words: Catalogue) -> list[str]:
    """Return the verbs that have a sentence."""
    return [text_id.removeprefix(_DID) for text_id in words.texts if text_id.startswith(_DID)]


def verb_label(verb: str, words: Catalogue) -> Markup:
    """Return the sentence of a verb without its objects."""
    return _sentence(verb, (), (), words).text


def _split_ids(entry: AuditDocument, words: Catalogue) -> tuple[list[str], list[str]]:
    """Return the objects of an entry, and its ids with another meaning, like the new run of a job."""
    ids = entry["ids"]
    if entry["verb"] == "secret.use":
        # The secrets follow a task and its attempt. A notification has one secret, after "notify" and its job.
        is_task = len(ids) > 1 and ids[1].startswith("attempt:")
        start = 2 if is_task else -1
        return ids[start:], ids[:start]
    if "{others}" in words.get(_DID + entry["verb"]):
        return ids[:1], ids[1:]
    return ids, []


def _sentence(verb: str, ids: Sequence[str], others: Sequence[str], words: Catalogue) -> Sentence:
    noun, _, action = verb.partition(".")
    page = "" if action == "delete" else _PAGES.get(noun, "")
    if noun == "job" and action in ("pause", "resume"):
        # A pause can also name schedules without a job, and the list has both.
        page = "/jobs?search="
    rest = ids[NAMED:]
    if noun == "problem":
        ids = [problem_name(problem_id, words) for problem_id in ids]
    names = _listed(ids, NAMED, page, words)
    number = "many" if len(ids) > 1 else "one"
    what = escape(words.get(f"audit.{number}.{noun}", "{names}")).format(names=names, n=f"{len(ids):,}")
    # Plug-ins and newer versions have verbs without a sentence.
    template = escape(words.get(_DID + verb, "{verb} {names}"))
    text = template.format(verb=verb, what=what, names=names, others=_listed(others, NAMED, "", words))
    return Sentence(verb, text, len(rest), _listed(rest, FOLDED, page, words))


def _listed(ids: Sequence[str], most: int, page: str, words: Catalogue) -> Markup:
    names = [_name(object_id, page) for object_id in ids[:most]]
    if not ids or len(ids) > most:
        names.append(Markup("…"))
    return escape(words("audit.comma")).join(names)


def _name(object_id: str, page: str) -> Markup:
    name = format_run_ids(object_id)
    return Markup('<a href="{}{}">{}</a>').format(page, quote(object_id, safe=""), name) if page else name
