"""NotificationCheck: finds the receivers that don't accept their messages."""

from collections.abc import Iterator
from dataclasses import dataclass
from urllib.parse import urlsplit

from common.features.notifications.receivers import secret_of
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from common.text.timestamps import to_seconds_or_zero
from stage5_ops.automation.notifications.delivery.sender import default_receivers
from stage5_ops.automation.notifications.operations import redact_url
from stage5_ops.automation.notifications.streaks import TEST
from stage5_ops.base.problems import Problem, ProblemKind
from stage5_ops.base.settings.chat import CHAT
from stage5_ops.base.settings.store import SharedSettings
from stage5_ops.base.stored_errors import with_phrase_id
from stage5_ops.system.problems.finding.store import Delivery, SurveyStore
from stage5_ops.system.problems.finding.survey import DAY, Survey, in_project

NEWEST = 500
"""How many notifications a round looks at, beside those that wait."""


@dataclass(slots=True)
class Receiver:
    """Times are in seconds since 1970."""

    name: str
    """Without the secret parts of its URL."""
    tried_at: float = 0.0
    accepted_at: float = 0.0
    explained_at: float = 0.0
    """When its secret was last found to be unusable. That problem explains all earlier failures."""
    refused: tuple[float, str] = (0.0, "")
    """When the newest message that it has not accepted was created, and the error."""


def receiver_name(url: str) -> str:
    """Return the subject of a receiver's problem. Raises ValueError."""
    return urlsplit(url).hostname or redact_url(url)


def _is_set(survey: Survey, default: str) -> bool:
    """Return False if the default receiver with this index was removed on purpose, or is reported as missing."""
    shared = SharedSettings(survey.store)
    if shared.uses_chat:
        return int(default or 0) == 0
    removed = "notify_url" in shared.remembered and int(default or 0) >= len(shared.receiver_rules())
    return not removed and f"{ProblemKind.SETTING_MISSING}:DTS_NOTIFY_URL" not in survey.found


def _chat_problem(error: str) -> Problem:
    summary = phrase("found.chat", "Notifications to the team's chat are not delivered: {}.", error)
    advice = phrase("found.chat-do", "When that is corrected, an admin can test the chat on the page Notifications.")
    return Problem(ProblemKind.NOTIFICATIONS_FAILING, CHAT.url, summary, advice, page="/notifications")


def _receiver_problem(name: str, error: str, command: str) -> Problem:
    summary = phrase("found.notify", "Notifications to {} are not delivered: {}.", name, error)
    text = "Repair the receiver, then run `{}`. For an old address, this ends a day after the last try."
    advice = phrase("found.notify-do", text, command)
    return Problem(ProblemKind.NOTIFICATIONS_FAILING, name, summary, advice, page="/notifications")


class NotificationCheck:
    """A receiver fails until it accepts a message, or nothing was sent to it for a day."""

    def __init__(self, store: TaskStore) -> None:
        self._store = SurveyStore(store)
        self._ended: set[str] = set()
        self._receivers: dict[tuple[str, str, str], Receiver] = {}

    def find(self, survey: Survey) -> Iterator[Problem]:
        survey.once("deliveries", self._read)
        self._receivers = {key: known for key, known in self._receivers.items() if survey.now - known.tried_at < DAY}
        defaults = {str(index): receiver.url for index, receiver in enumerate(default_receivers(survey.settings))}
        for (project, url, default), receiver in self._receivers.items():
            if project != survey.project or receiver.tried_at < to_seconds_or_zero(survey.projects[project].since):
                continue
            cause = f"{ProblemKind.SECRET_UNUSABLE}:{secret_of(url or defaults.get(default or '0', ''))}"
            if cause in survey.found and not survey.reported(ProblemKind.NOTIFICATIONS_FAILING, receiver.name):
                receiver.explained_at = survey.now
            created, error = receiver.refused
            if created > max(receiver.accepted_at, receiver.explained_at) and (url or _is_set(survey, default)):
                if not url and SharedSettings(survey.store).uses_chat:
                    yield _chat_problem(with_phrase_id(error))
                else:
                    command = in_project("dts notify test URL" if url else "dts notify test", project)
                    yield _receiver_problem(receiver.name, with_phrase_id(error), command)

    def _read(self) -> None:
        ids = self._store.notification_ids(NEWEST)
        self._ended &= ids
        for name, delivery in self._store.deliveries(sorted(ids - self._ended)).items():
            if delivery.state != "waiting":
                self._ended.add(name)
            self._note(delivery)

    def _note(self, delivery: Delivery) -> None:
        url, tried_at = delivery.url, delivery.tried_at
        try:
            name = receiver_name(url)
        except ValueError:
            return
        receiver = self._receivers.setdefault((delivery.project, url, delivery.default), Receiver(name))
        receiver.tried_at = max(receiver.tried_at, tried_at)
        if delivery.state == "sent":
            receiver.accepted_at = max(receiver.accepted_at, tried_at)
        # Whoever sends a test sees its error.
        elif delivery.error and delivery.event != TEST:
            receiver.refused = max(receiver.refused, (delivery.created_at, delivery.error))
