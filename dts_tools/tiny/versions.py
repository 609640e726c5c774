"""The servers and processes of each stage's tiny version."""

from dataclasses import dataclass

PORT = "{port}"
"""An argument that is replaced by a free port."""


@dataclass(frozen=True, slots=True)
class Program:
    """A process of a tiny version. It is ready when it has printed a line that contains `ready`."""

    name: str
    module: str
    ready: str
    arguments: tuple[str, ...] = ()

    @property
    def file(self) -> str:
        return self.module.replace(".", "/") + ".py"


@dataclass(frozen=True, slots=True)
class TinyVersion:
    """What `dts tiny N` starts, and the commands that its prompt has besides those of all stages."""

    stage: int
    servers: tuple[str, ...]
    programs: tuple[Program, ...]
    commands: tuple[str, ...]
    secrets: tuple[str, ...] = ()


def _agents(package: str) -> tuple[Program, ...]:
    return tuple(Program(name, f"{package}.tiny.agent", "waiting for", (name,)) for name in ("agent-1", "agent-2"))


def _schedulers(package: str) -> tuple[Program, ...]:
    module = f"{package}.tiny.scheduler"
    return Program("scheduler-1", module, "live agents"), Program("scheduler-2", module, "standing by")


_ALL_SERVERS = ("redis", "zookeeper", "kafka")
_ON_KAFKA = (*_agents("stage3_kafka"), *_schedulers("stage3_kafka"))

VERSIONS = {
    1: TinyVersion(1, ("redis",), (Program("agent-1", "stage1_mvp.tiny_agent", "waiting for"),), ("push",)),
    2: TinyVersion(2, ("redis", "zookeeper"), (*_agents("stage2_zk"), *_schedulers("stage2_zk")), ("push", "nodes")),
    3: TinyVersion(
        3,
        _ALL_SERVERS,
        (*_ON_KAFKA, Program("manager-1", "stage3_kafka.tiny.manager", "waiting for")),
        ("push", "nodes", "topics", "send"),
    ),
    4: TinyVersion(
        4,
        _ALL_SERVERS,
        (
            *_ON_KAFKA,
            *(Program(name, "stage4_api.tiny.manager", "waiting for") for name in ("manager-1", "manager-2")),
            Program("api-1", "stage4_api.tiny.api", "Press CTRL+C", (PORT,)),
        ),
        ("post", "get", "nodes", "topics", "send"),
        ("DTS_API_TOKEN", "DTS_RPC_SECRET"),
    ),
}
