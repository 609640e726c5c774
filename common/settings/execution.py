"""How agents run tasks, and where `dts infra install` gets its jars."""

from pathlib import Path
from typing import Annotated, Literal

from pydantic import AfterValidator, ByteSize, Field


def _absolute(path: str) -> str:
    if not path.startswith("/") or not path.strip("/"):
        raise ValueError("must be absolute paths other than /, like /srv/app")
    return path


_Absolute = Annotated[str, AfterValidator(_absolute)]


class ExecutionSettings:
    """A part of `Settings`."""

    executors: dict[str, str] = Field(
        default_factory=dict, description='more task types, as JSON: {"TYPE": "module:name"}'
    )
    env_passthrough: tuple[str, ...] = Field(
        (), description="environment variables that tasks inherit, comma-separated"
    )
    users: tuple[str, ...] = Field(
        (), description="the users that tasks may name in `user` on this agent, comma-separated"
    )
    task_user: str = Field(
        "", description="the user of tasks that name none, if the agent is root; dts-task or nobody if unset"
    )
    untrusted: Literal["run", "refuse", "sandbox"] = Field(
        "sandbox", description="what an agent of stage 5 does with tasks that no admin wrote: sandbox, refuse or run"
    )
    sandbox_show: tuple[_Absolute, ...] = Field(
        (), description="more paths that tasks in a sandbox can read, comma-separated"
    )
    sandbox_hide: tuple[_Absolute, ...] = Field((), description="more paths that a sandbox hides, comma-separated")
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
        description="the uv for scripts with `dependencies`, or off; if unset, the one beside dts or in PATH",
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
    tuning: Literal["on", "off"] = Field(
        "off",
        description="on gives agents and schedulers of stages 1 to 4 the faster parts that stage 5 always has",
    )
