"""Notifications: list them, look at one, and send a test."""

from typing import Annotated, Literal

from pydantic import AfterValidator, BaseModel, ConfigDict, Field

from common.features.notifications.receivers import LONGEST, check_headers, check_url
from stage4_api.api.handling.operation_routes import page_of, plain_route, route_for
from stage4_api.api.handling.problems import INVALID_BODY, NOT_FOUND
from stage4_api.api.handling.requests import IN_DIGITS, json_body
from stage4_api.api.handling.routes import ApiModel, Context, Reply, Request, ResponseSpec, retry_once
from stage5_ops.automation.notifications.operations import PATH, StoreNotifications

LARGEST_PAGE = 200


class NotificationListing(BaseModel):
    """Which part of the list."""

    model_config = ConfigDict(extra="forbid", frozen=True, defer_build=True)

    limit: Annotated[int, IN_DIGITS] = Field(50, ge=1, le=LARGEST_PAGE, description="notifications on a page")
    cursor: str = Field("", max_length=100, description="nextCursor of the previous page")


class NotificationTest(ApiModel):
    """Where to send a test; without `url` to DTS_NOTIFY_URL, or to the receivers of the caller's project."""

    url: Annotated[str, AfterValidator(check_url)] | None = Field(None, max_length=LONGEST)
    headers: Annotated[dict[str, str], AfterValidator(check_headers)] | None = None
    """HTTP headers for the receiver at `url`, like Authorization."""


class NotificationShown(ApiModel):
    """A notification. Of its URL only the host is shown, because the rest may be a secret."""

    notification_id: str
    event: str | None
    """Like task.failed, workflow.recovered, schedule.missed, or test."""
    about: str | None
    """The id of the task, workflow or schedule."""
    run: str | None = None
    """For a run of a job, its name, like report#42."""
    to: str
    state: Literal["waiting", "sent", "failed"] | None
    """Waiting for a first or another try; accepted by the receiver; given up after a day."""
    tries: int
    project: str | None = None
    error: str | None
    answer: str | None = None
    """For a test: the status and the beginning of the receiver's answer, without secrets."""
    created_at: str | None
    tried_at: str | None
    next_at: str | None


class NotificationPage(ApiModel):
    """Notifications, newest first; `nextCursor` is null after the last."""

    notifications: list[NotificationShown]
    next_cursor: str | None


def test_notification(context: Context, request: Request) -> Reply:
    """Send a test to a receiver. It is tried once; get the notification to see how that ended."""
    service, notification_id = StoreNotifications.on(context.service), context.ids.new()
    url = request.body.url or ""
    headers = request.body.headers or {}
    found = retry_once(lambda: service.test_receiver(notification_id, url, headers, request.actor))
    return Reply(found, 202, {"Location": f"{PATH}/{notification_id}"})


list_notifications = plain_route(
    StoreNotifications.notifications,
    ResponseSpec("A page of notifications.", NotificationPage),
    page_of("notifications"),
    named="listNotifications",
    query=NotificationListing,
    tag="notifications",
)
get_notification = plain_route(
    StoreNotifications.notification,
    ResponseSpec("The notification.", NotificationShown),
    named="getNotification",
    problems=(NOT_FOUND,),
    ids={"notificationId": (r"^[A-Za-z0-9]{1,64}$", "notification")},
    tag="notifications",
)
ROUTES = [
    list_notifications,
    get_notification,
    route_for(
        StoreNotifications.test_receiver,
        test_notification,
        body=json_body(NotificationTest, optional=True),
        answers={
            202: ResponseSpec(
                "A task-manager sends it now.", NotificationShown, headers={"Location": "where the result is found"}
            )
        },
        problems=(INVALID_BODY,),
        tag="notifications",
    ),
]
