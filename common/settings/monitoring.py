"""Notifications, metrics and logs."""

from pathlib import Path
from typing import Literal

from pydantic import Field


class MonitoringSettings:
    """A part of `Settings`."""

    notify_url: str = Field(
        "",
        repr=False,
        description="who is notified of tasks, workflows and schedules without `notify`: URLs, comma-separated",
    )
    notify_on: tuple[str, ...] = Field(
        (), description="the events for DTS_NOTIFY_URL, like failed,late; all but succeeded if unset"
    )
    notify_header: str = Field(
        "", repr=False, description="a header for the webhook in DTS_NOTIFY_URL, like Authorization: Bearer abc"
    )
    notify_after: int = Field(1, ge=1, le=1000, description="how many failures in a row are reported to DTS_NOTIFY_URL")
    notify_output: bool = Field(
        True, description="whether the message of a failure has its cause, with the error in the task's output"
    )
    notify_language: Literal["en", "zh-CN"] = Field("en", description="the language of notifications: en or zh-CN")
    problem_after: float = Field(
        300.0, ge=1, le=86_400, description="how long a problem must last before a notification is sent"
    )
    notify_secret: str = Field(
        "",
        repr=False,
        description="signs webhooks, like whsec_…; the old and the new one, with a blank between them, while you "
        "change it",
    )
    notify_networks: tuple[str, ...] = Field(
        (), description="private networks that notifications may be sent to, like 10.1.0.0/16, comma-separated"
    )
    notify_proxy_hosts: tuple[str, ...] = Field(
        (), description="hosts that the proxy may look up itself, without the check of addresses, comma-separated"
    )
    smtp_url: str = Field(
        "", repr=False, description="the server for notifications by e-mail, like smtp://user:password@mail.example.com"
    )
    smtp_from: str = Field(
        "", description="the sender of these mails; if unset, the login in DTS_SMTP_URL, or dts@ and its host"
    )
    smtp_ca: Path | None = Field(None, description="PEM file of the CA certificates for the mail server")
    ping_url: str = Field("", repr=False, description="the leader requests this URL each minute while dts works")
    metrics_listen: str = Field(
        "127.0.0.1:0",
        description="the address on which a process exports metrics; port 0 takes a free one. "
        "`dts server` also uses the next two ports",
    )
    metrics_advertise: str = Field(
        "", description="the address for Prometheus, like agent-1.internal:9464; if unset, the one it listens on"
    )
    prometheus_url: str = Field(
        "",
        pattern=r"^(https?://[^\s/]+\S*)?$",
        description="the Prometheus whose firing alerts the console shows, like http://127.0.0.1:9090",
    )
    grafana_url: str = Field(
        "",
        pattern=r"^(https?://[^\s/]+\S*)?$",
        description="the Grafana with the dashboards of dts, to which the console links",
    )
    log_level: Literal["debug", "info", "warning", "error"] = Field(
        "info", description="the lowest level that is logged"
    )
    log_format: Literal["text", "json"] | None = Field(
        None,
        description="text for people, json for programs; if unset, text, "
        "except for `python -m stage5_ops` without a terminal",
    )
