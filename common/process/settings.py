"""All settings, in one model: DTS_* environment variables, overridden by command-line options.

A value may be stored in a file instead: DTS_REDIS_URL_FILE is the path of a file with the value of DTS_REDIS_URL.
Nothing is read at import; each process loads its settings once, when it starts.
"""

import os
import re
import socket
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Literal
from urllib.parse import unquote

from pydantic import BaseModel, ByteSize, ConfigDict, Field, ValidationError, field_validator

from common.domain.errors import BadSetting
from common.domain.text import trimmed
from common.process.environment import (
    HOME,
    PREFIX,
    may_be_unset,
    parse_setting,
    read_variable,
    scheme_in_lower_case,
    variable_warnings,
)
from common.transports.redis.url import uses_sentinels, uses_tls, with_credentials, with_options
from common.transports.tls import Tls

__all__ = ["PASSWORDS", "PREFIX", "Settings"]

PASSWORDS = re.compile(r"://[^\s/:@]*:([^\s/@]+)@|password=([^\s&]+)")
"""Finds passwords in URLs."""


class Settings(BaseModel):
    """The settings of a process. Times are in seconds. `redis_url` is set by DTS_REDIS_URL, and so on."""

    model_config = ConfigDict(frozen=True, extra="forbid", allow_inf_nan=False)

    redis_url: str = Field(
        "",
        description="the Redis that stores the tasks, like redis://127.0.0.1:6379/0; with Sentinels like "
        "redis+sentinel://host1:26379,host2:26379,host3:26379/mymaster/0",
    )
    redis_user: str = Field("", description="the Redis user, if the URL has none; Redis' default user if unset")
    redis_password: str = Field("", repr=False, description="the Redis password, if the URL has none")
    redis_sentinel_user: str = Field("", description="the user for the Sentinels, if they need one")
    redis_sentinel_password: str = Field("", repr=False, description="the password for the Sentinels")
    redis_ca: Path | None = Field(None, description="PEM file of the CA certificates for Redis; needs a rediss:// URL")
    redis_certificate: Path | None = Field(None, description="PEM file of the client certificate for Redis")
    redis_key: Path | None = Field(None, description="PEM file of that certificate's key, without a password")
    redis_replicas: int | None = Field(
        None,
        ge=0,
        le=10,
        description="how many replicas must confirm a change; if unset, "
        "1 for a durable Redis with Sentinels, otherwise 0",
    )
    namespace: str = Field("", pattern=r"^[^\s*?\[\]]{0,64}$", description="a prefix for all Redis keys")
    durability: Literal["fast", "durable"] = Field(
        "fast", description="durable refuses a Redis whose settings could lose confirmed tasks"
    )
    home: Path = Field(HOME, description="the directory for the state of `dts up` and the agents' work files")
    agent: str = Field(
        default_factory=lambda: socket.gethostname() or "agent",
        pattern=r"^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$",
        description="the agent's id, unique among live agents",
    )
    scheduler: str = Field(
        default_factory=lambda: socket.gethostname() or "scheduler",
        pattern=r"^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$",
        description="the scheduler's id, unique among live schedulers",
    )
    manager: str = Field(
        default_factory=lambda: socket.gethostname() or "manager",
        pattern=r"^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$",
        description="the task-manager's id, unique among live task-managers",
    )
    api: str = Field(
        default_factory=lambda: socket.gethostname() or "api",
        pattern=r"^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$",
        description="the task-api's id, shown in logs and task histories",
    )
    slots: int = Field(
        default_factory=lambda: 2 * (os.cpu_count() or 1),
        ge=1,
        le=10_000,
        description="how many tasks an agent runs at once",
    )
    lease: float = Field(
        15.0, ge=0.5, le=600, description="how long an agent may be silent before it is considered lost"
    )
    joined_lease: float = Field(
        30.0, ge=1, le=600, description="the same for agents that have joined; the server decides it"
    )
    zookeeper: str = Field(
        "", description="the ZooKeeper servers, like zk1:2181,zk2:2181/dts; if unset, Redis is the registry"
    )
    zookeeper_auth: str = Field(
        "", repr=False, description="user:password for ZooKeeper (digest); only this user can access the nodes of dts"
    )
    zookeeper_ca: Path | None = Field(None, description="PEM file of the CA certificates for ZooKeeper; turns TLS on")
    zookeeper_certificate: Path | None = Field(None, description="PEM file of the client certificate for ZooKeeper")
    zookeeper_key: Path | None = Field(None, description="PEM file of that certificate's key, without a password")
    kafka: str = Field(
        "", description="the Kafka brokers, like kafka1:9092,kafka2:9092; if unset, Redis lists are the bus"
    )
    kafka_security: Literal["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"] = Field(
        "PLAINTEXT",
        description="Kafka's security protocol: names with SSL use TLS, names with SASL a user and password",
    )
    kafka_mechanism: Literal["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"] = Field(
        "SCRAM-SHA-512", description="the SASL mechanism for Kafka"
    )
    kafka_user: str = Field("", description="the Kafka user")
    kafka_password: str = Field("", repr=False, description="the Kafka password")
    kafka_ca: Path | None = Field(None, description="PEM file of the CA certificates for Kafka; needs SSL or SASL_SSL")
    kafka_certificate: Path | None = Field(None, description="PEM file of the client certificate for Kafka")
    kafka_key: Path | None = Field(None, description="PEM file of that certificate's key, without a password")
    heartbeat: float = Field(1.0, ge=0.1, le=60, description="the time between two heartbeats of an agent")
    forget: float = Field(
        86_400.0, ge=10, description="how long an agent must be gone before its queue on the bus is removed"
    )
    session: float = Field(10.0, ge=1, le=600, description="how long a silent agent or scheduler stays in the registry")
    labels: dict[str, str] = Field(
        default_factory=dict, description="an agent's labels, like gpu=yes,zone=a; tasks can require them"
    )
    weight: float = Field(1.0, gt=0, le=1000, description="an agent's share of the work, for the strategy weighted")
    strategy: str = Field(
        "least-load", description="how the scheduler chooses an agent, unless the task has a strategy"
    )
    strategies: dict[str, str] = Field(
        default_factory=dict, description='more strategies, as JSON: {"name": "module:name"}'
    )
    drain: float = Field(60.0, ge=0, description="how long a stopping agent waits for its running tasks")
    grace: float = Field(5.0, ge=0, le=300, description="the time between SIGTERM and SIGKILL when a task is stopped")
    retention: float = Field(
        7 * 86_400.0, ge=1, description="how long ended tasks are kept in Redis; at least a day without an archive"
    )
    audit_retention: float = Field(
        90 * 86_400.0, ge=86_400, description="how long entries of the audit log are kept; at least a day"
    )
    audit_entries: int = Field(
        1_000_000, ge=1000, description="how many entries of the audit log are kept; the oldest are deleted first"
    )
    archive_url: str = Field(
        "",
        description="stage 5: the task-managers' database for ended tasks, like sqlite:////var/lib/dts/archive.db or "
        "postgresql://dts:password@db.internal/dts; `dts server` makes its own",
    )
    archive_files: str = Field(
        "", description="where the archive keeps output and files: a folder, or s3://bucket/prefix"
    )
    archive_retention: float = Field(
        400 * 86_400.0, ge=86_400, description="how long the archive keeps ended tasks; at least a day"
    )
    archive_s3_endpoint: str = Field(
        "", description="the URL of the S3 server, like https://s3.eu-west-1.amazonaws.com"
    )
    archive_s3_region: str = Field("us-east-1", description="the region of the bucket")
    archive_s3_access_key: str = Field("", description="the id of the access key for the bucket")
    archive_s3_secret_key: str = Field("", repr=False, description="the secret of that access key")
    artifacts_size: ByteSize = Field(
        ByteSize(2**30), ge=1, description="how many bytes of $TASK_ARTIFACTS the server keeps for one attempt"
    )
    artifacts_files: int = Field(1000, ge=1, le=5000, description="how many files it keeps for one attempt")
    artifacts_wait: float = Field(
        240.0, ge=1, le=3600, description="files count as lost if their agent has sent nothing for so long"
    )
    artifacts_spool: ByteSize = Field(
        ByteSize(10 * 2**30), ge=1, description="how many bytes of files may wait on an agent's disk for their upload"
    )
    pending_bound: int = Field(1_000_000, ge=1, description="how many tasks may wait; above that, new ones are refused")
    max_lost: int = Field(3, ge=1, description="a task fails after this many agents were lost while running it")
    executors: dict[str, str] = Field(
        default_factory=dict, description='more task types, as JSON: {"TYPE": "module:name"}'
    )
    env_passthrough: tuple[str, ...] = Field(
        (), description="environment variables that tasks inherit, comma-separated"
    )
    users: tuple[str, ...] = Field(
        (), description="stage 5: the users that tasks may name in `user` on this agent, comma-separated"
    )
    task_user: str = Field(
        "", description="stage 5: the user of tasks that name none, if the agent is root; dts-task or nobody if unset"
    )
    python: str = Field("", description="the interpreter for PYTHON and CALL tasks; the agent's own if unset")
    python_start: Literal["warm", "new"] = Field(
        "warm", description="warm runs PYTHON scripts in copies of a running Python, new starts one for each"
    )
    preload: tuple[str, ...] = Field(
        (), description="Python modules that agents load before the first CALL task, comma-separated"
    )
    reuse_calls: int = Field(10_000, ge=1, description="after how many calls a worker for `reuse` is replaced")
    reuse_growth: ByteSize = Field(
        ByteSize(256 * 2**20),
        ge=1_048_576,
        description="by how much a worker's memory may grow after each function's first call, before it is replaced",
    )
    reuse_idle: float = Field(60.0, gt=0, le=86_400, description="how long a worker waits for a call before it ends")
    uv: str = Field(
        "",
        description="stage 5: the uv for scripts with `dependencies`, or off; if unset, the one beside dts or in PATH",
    )
    uv_retention: float = Field(
        7 * 86_400.0,
        ge=1,
        description="how long an agent keeps the unused environments of such scripts, and uv's cache",
    )
    work_dir: Path | None = Field(
        None, description="the parent of the tasks' private directories; <home>/work if unset"
    )
    jars: Path | None = Field(
        None, description="the directory for the jars of `dts infra install`; ~/.cache/dts/jars if unset"
    )
    maven_url: str = Field(
        "",
        description="the Maven repository for these jars; if unset, the one in Maven's settings, or Maven Central",
    )
    task_memory: ByteSize | None = Field(
        None, ge=1_048_576, description="how much memory a task may use, like 512MiB; no limit if unset"
    )
    task_processes: int | None = Field(
        None, ge=1, description="how many processes and threads a task may have; no limit if unset"
    )
    cgroups: Literal["auto", "off"] = Field(
        "auto", description="auto runs each task in its own control group if the machine allows it; off never does"
    )
    rpc_listen: str = Field(
        "127.0.0.1:0", description="the address on which a task-manager serves RPC; port 0 takes a free one"
    )
    rpc_advertise: str = Field(
        "", description="the address for its clients, like manager-1.internal:7000; if unset, the one it listens on"
    )
    rpc_secret: str = Field(
        "", repr=False, description="the shared secret of task-managers, task-apis and agents; no default"
    )
    rpc_ca: Path | None = Field(
        None,
        description="PEM file of the CA certificates for RPC, used by clients and task-managers; turns TLS on",
    )
    rpc_certificate: Path | None = Field(
        None, description="PEM file of this process' certificate for RPC; with it, a task-manager accepts only TLS"
    )
    rpc_key: Path | None = Field(None, description="PEM file of that certificate's key, without a password")
    rpc_timeout: float = Field(5.0, gt=0, le=600, description="the time limit for an RPC call")
    secret_keys: Path | None = Field(
        None,
        description="stage 5: the task-managers' file with the keys that encrypt secrets; `dts server` makes its own",
    )
    api_listen: str = Field(
        "127.0.0.1:8080", description="the address on which the REST API is served; port 0 takes a free one"
    )
    api_url: str = Field("", description="the API's URL for clients, like http://127.0.0.1:8080")
    api_token: str = Field("", repr=False, description="a client's token for the API")
    api_tokens: Path | None = Field(
        None,
        description="the API's token file, written by `dts token new`; changes apply without a restart",
    )
    api_require_token: bool = Field(False, description="whether the API requires a token even if none exists")
    api_certificate: Path | None = Field(
        None, description="PEM file of the API's certificate; turns HTTPS on; changes apply without a restart"
    )
    api_key: Path | None = Field(None, description="PEM file of that certificate's key, without a password")
    api_ca: Path | None = Field(
        None, description="PEM file of the CA certificates that a client trusts for the API; the machine's if unset"
    )
    api_behind_proxy: bool = Field(
        False, description="whether a proxy speaks HTTPS for the API, so that joined agents may come by plain HTTP"
    )
    api_threads: int = Field(32, ge=1, le=1000, description="how many requests an API process serves at once")
    api_body: ByteSize = Field(ByteSize(8_388_608), ge=1024, description="the largest request body, like 8MiB")
    api_drain: float = Field(
        5.0,
        ge=0,
        le=600,
        description="how long a stopping API still serves requests; /readyz returns 503, so load balancers remove it",
    )
    api_keepalive: int = Field(
        75,
        ge=1,
        le=3600,
        description="how long the API keeps idle connections; more than your load balancer's timeout, often 60 s",
    )
    api_rate: float = Field(0.0, ge=0, description="requests per second for each token; no limit if 0")
    api_origins: tuple[str, ...] = Field(
        (), description="web origins that may call the API from a browser, comma-separated; none if unset"
    )
    oidc_config: Path | None = Field(None, description="stage 5: the login file; turns login by OpenID Connect on")
    oidc_client_secret: str = Field("", repr=False, description="the secret of the client that this file names")
    console_url: str = Field(
        "",
        max_length=300,
        pattern=r"^(https?://[A-Za-z0-9.:\[\]-]+/?)?$",
        description="where people open the console, like https://dts.example.com; notifications then link to it",
    )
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
    metrics_listen: str = Field(
        "127.0.0.1:0",
        description="the address on which a process exports metrics, from stage 5 on; port 0 takes a free one",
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
        description="text for people, json for programs; if unset, text up to stage 4, then chosen automatically",
    )

    @field_validator(
        *("redis_url", "archive_s3_endpoint", "api_url", "maven_url", "prometheus_url", "grafana_url", "console_url"),
        mode="before",
    )
    @classmethod
    def _scheme_in_lower_case(cls, url: Any) -> Any:
        return scheme_in_lower_case(url) if isinstance(url, str) else url

    @field_validator("api_origins", "notify_on", "notify_proxy_hosts")
    @classmethod
    def _in_lower_case(cls, words: tuple[str, ...]) -> tuple[str, ...]:
        return tuple(word.lower() for word in words)

    @classmethod
    def load(cls, environ: Mapping[str, str] | None = None, **overrides: Any) -> "Settings":
        """Read the environment; `overrides` that are not None win. Raises BadSetting, which lists all errors."""
        environ = os.environ if environ is None else environ
        values: dict[str, Any] = {}
        for name in cls.model_fields:
            text = read_variable(environ, PREFIX + name.upper())
            annotation = cls.model_fields[name].annotation
            if text or (text is not None and not may_be_unset(annotation)):
                values[name] = parse_setting(name, text, annotation)
        given = {name: value for name, value in overrides.items() if value is not None}
        values |= {name: trimmed(value) if isinstance(value, str) else value for name, value in given.items()}
        try:
            settings = cls(**values)
        except ValidationError as error:
            raise BadSetting(
                "; ".join(_error_message(detail["loc"], detail["msg"]) for detail in error.errors())
            ) from None
        check_access(settings)
        return settings.model_copy(update={"redis_url": full_redis_url(settings)})

    @classmethod
    def doubts(cls, environ: Mapping[str, str] | None = None, *, likely: bool = False) -> list[str]:
        """Return warnings about DTS_* variables that are probably wrong: see environment.variable_warnings."""
        return list(variable_warnings(os.environ if environ is None else environ, cls.model_fields, likely=likely))

    @classmethod
    def secrets_in(cls, environ: Mapping[str, str]) -> list[str]:
        """Like `secrets`, but for environment variables that may be invalid settings."""
        values = {name: environ.get(PREFIX + name.upper(), "") for name in cls.model_fields}
        return cls.model_construct(**values).secrets()  # type: ignore[arg-type]  # as text

    def tls(self, name: str) -> Tls:
        """Return the TLS files for `redis`, `zookeeper`, `kafka`, `rpc` or `api`."""
        return Tls(name, *(getattr(self, f"{name}_{file}") for file in ("ca", "certificate", "key")))

    def secrets(self) -> list[str]:
        """Return the values to mask in logs and errors: those of secret settings, and passwords in URLs."""
        texts = {name: str(getattr(self, name)) for name in type(self).model_fields}
        hidden = [texts[name] for name, field in type(self).model_fields.items() if not field.repr]
        passwords = [word for text in texts.values() for found in PASSWORDS.findall(text) for word in found if word]
        # Values like user:password: mask the password alone too.
        passwords += [word.partition(":")[2] for word in hidden]
        passwords += [
            *re.split(r"[\s,]+(?=[\w+]+:)", texts["notify_url"]),
            *re.findall(r"\S+$", texts["notify_header"], re.MULTILINE),
        ]
        return [secret for secret in [*hidden, *passwords, *map(unquote, passwords)] if secret]


def check_access(settings: Settings) -> None:
    """Raise BadSetting if a file is missing, if one of a pair of settings is missing, or if a setting has no effect."""
    for name in ("redis", "zookeeper", "kafka", "rpc"):
        settings.tls(name).check()
    if settings.redis_url and settings.tls("redis") and not uses_tls(settings.redis_url):
        raise BadSetting("DTS_REDIS_CA: goes with TLS, but DTS_REDIS_URL does not begin with rediss")
    if settings.redis_user and not settings.redis_password:
        raise BadSetting("DTS_REDIS_USER: has no password; set DTS_REDIS_PASSWORD, or DTS_REDIS_PASSWORD_FILE")
    user, colon, password = settings.zookeeper_auth.partition(":")
    if settings.zookeeper_auth and not (user and colon and password):
        raise BadSetting("DTS_ZOOKEEPER_AUTH: is not user:password")
    if any(not character.isprintable() or character > "\xff" for character in settings.api_token):
        raise BadSetting("DTS_API_TOKEN: has characters that tokens can't have; does it have more than one line?")
    _check_kafka(settings)
    _check_archive(settings)


def _check_archive(settings: Settings) -> None:
    if settings.archive_url and not settings.archive_files:
        raise BadSetting("DTS_ARCHIVE_URL: needs DTS_ARCHIVE_FILES too, a folder or s3://bucket/prefix")
    if settings.archive_files and not settings.archive_url:
        raise BadSetting("DTS_ARCHIVE_FILES: needs DTS_ARCHIVE_URL too, like sqlite:////var/lib/dts/archive.db")


def _check_kafka(settings: Settings) -> None:
    protocol = settings.kafka_security
    if "SASL" in protocol and not (settings.kafka_user and settings.kafka_password):
        raise BadSetting(f"DTS_KAFKA_SECURITY: {protocol} takes DTS_KAFKA_USER and DTS_KAFKA_PASSWORD")
    if "SASL" not in protocol and (settings.kafka_user or settings.kafka_password):
        raise BadSetting(
            f"DTS_KAFKA_USER: goes with SASL, but DTS_KAFKA_SECURITY is {protocol}; set SASL_SSL or SASL_PLAINTEXT"
        )
    if "SSL" not in protocol and settings.tls("kafka"):
        raise BadSetting(f"DTS_KAFKA_CA: goes with TLS, but DTS_KAFKA_SECURITY is {protocol}; set SSL or SASL_SSL")


def full_redis_url(settings: Settings) -> str:
    """Return the URL of Redis, completed by the other settings for Redis."""
    url = settings.redis_url
    if not url:
        return url
    files = settings.tls("redis")
    options: dict[str, Any] = {"ssl_ca_certs": files.ca, "ssl_certfile": files.certificate, "ssl_keyfile": files.key}
    replicas = settings.redis_replicas
    if uses_sentinels(url):
        options |= {
            "sentinel_username": settings.redis_sentinel_user,
            "sentinel_password": settings.redis_sentinel_password,
        }
        if replicas is None and settings.durability == "durable":
            replicas = 1
    options["replicas"] = replicas
    return with_options(
        with_credentials(url, settings.redis_user, settings.redis_password),
        {name: value for name, value in options.items() if value},
    )


def _error_message(where: tuple[int | str, ...], message: str) -> str:
    return f"{PREFIX}{str(where[0]).upper()}: {message[0].lower()}{message[1:]}"
