"""What is kept for how long: in Redis, in the archive, and as files of tasks."""

from typing import Literal

from pydantic import ByteSize, Field


class StorageSettings:
    """A part of `Settings`."""

    retention: float = Field(
        7 * 86_400.0,
        ge=1,
        description="how long ended tasks are kept in Redis; at least a day without an archive. "
        "In `dts server` with an archive, the default is one day",
    )
    audit_retention: float = Field(
        90 * 86_400.0, ge=86_400, description="how long entries of the audit log are kept; at least a day"
    )
    audit_entries: int = Field(
        1_000_000, ge=1000, description="how many entries of the audit log are kept; the oldest are deleted first"
    )
    archive_url: str = Field(
        "",
        description="the task-managers' database for ended tasks, like sqlite:////var/lib/dts/archive.db or "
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
    archive_s3_addressing: Literal["auto", "path", "virtual"] = Field(
        "auto",
        description="where requests name the bucket: in the `path`, or in a `virtual` hos"
        "t; `auto` chooses by the endpoint",
    )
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
    files_cache: ByteSize = Field(
        ByteSize(2**30), ge=0, description="how many bytes of the packed `files` of tasks an agent keeps for later runs"
    )
    pending_bound: int = Field(1_000_000, ge=1, description="how many tasks may wait; above that, new ones are refused")
    run_budget: int = Field(
        1_000_000, ge=1, le=10**12, description="how many tasks a run may have, with its items, shards and child runs"
    )
    max_lost: int = Field(3, ge=1, description="a plain task fails after this many agents were lost running it")
