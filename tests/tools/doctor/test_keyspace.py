"""The doctor recognises every key that dts creates, and no others."""

import re

import pytest

from common.domain.status import Status
from common.process.plugins import plugin_modules
from common.store import keys as documented
from common.store.keys import Keys
from dts_tools.doctor.keyspace import KeyKind, KeySpace

PLUGINS = {name: kind for module in plugin_modules("keys") for name, (kind, _) in module.KEYS.items()}
KINDS = {
    "project:<id>:tasks:<index>": KeyKind.PLUGIN,
    "project:<id>:audit": KeyKind.PLUGIN,
    "parked:<line>": KeyKind.PLUGIN,
    "rates:used:<key>": KeyKind.PLUGIN,
    "rates:assigned:<key>": KeyKind.PLUGIN,
    "project:<id>:workflows:all": KeyKind.PLUGIN,
    "project:<id>:names": KeyKind.PLUGIN,
    "project:<id>:figures": KeyKind.PLUGIN,
    "task:<taskId>": KeyKind.TASK,
    "task:<taskId>:history": KeyKind.HISTORY,
    "task:<taskId>:log:<n>": KeyKind.LOG,
    "task:<taskId>:tail": KeyKind.LOG,
    "task:<taskId>:needed": KeyKind.LOG,
    "request:<requestId>": KeyKind.REQUEST,
    "receipt:<digest>": KeyKind.RECEIPT,
    "workflow:<id>": KeyKind.WORKFLOW,
    "limit:<key>": KeyKind.LIMIT,
    "limit:<key>:waiting": KeyKind.LIMIT,
    "agent:<agentId>": KeyKind.LEASE,
    "agent:<agentId>:tasks": KeyKind.HOLDING,
    "queue:agent:<agentId>": KeyKind.INBOX,
    "queue:tasks:moving": KeyKind.MOVING,
    "queue:tasks:held": KeyKind.HELD,
    "registry:<group>": KeyKind.MEMBERS,
    "registry:<group>:info": KeyKind.INFOS,
    "office:<office>": KeyKind.ELECTION,
    "hints:<watcher>": KeyKind.HINTS,
    "schedule:<id>": KeyKind.SCHEDULE,
    "schedule:<id>:history": KeyKind.SCHEDULE_HISTORY,
    **{name: KeyKind.PLUGIN for name in PLUGINS if "<" in name},
    "task:<id>:late": KeyKind.LOG,
}
"""Kinds of keys that exist many times. The others exist once."""


@pytest.mark.parametrize("namespace", ["", "{s1}:"])
def test_every_documented_key_is_recognised_with_its_type(namespace: str) -> None:
    space = KeySpace(Keys(namespace))
    rows = re.findall(r"^    (\S+) +(\w+) ", documented.__doc__ or "", flags=re.MULTILINE)
    rows += PLUGINS.items()
    assert len(rows) > 10
    for row, kind in rows:
        for status in Status if "STATUS" in row else [""]:
            name = namespace + example(row).replace("STATUS", status)
            key = space.read(name)
            assert kind == "channel" or key.kind is KINDS.get(row, KeyKind.FIXED), name
            assert key.kind is not KeyKind.FIXED or space.types[name] == kind


def example(row: str) -> str:
    suffix = ":agent-1" if row in ("queue:tasks:moving", "queue:tasks:held") else ""
    return re.sub(r"<(\w+)>", r"\1", row.replace("<n>", "12")) + suffix


def test_the_owner_of_a_key_is_recognised() -> None:
    read = KeySpace(Keys("n:")).read
    assert read("n:task:a.b:log:3").of == "a.b"
    assert read("n:task:a.b:history").of == "a.b"
    assert read("n:task:log:1").kind is KeyKind.FOREIGN
    assert read("n:request:a:b c").of == "a:b c"
    assert read("n:agent:a").of == "a"
    assert read("n:agent:a:tasks").of == "a"
    assert [read(f"n:queue:agent:a{rest}").of for rest in ("", ":held:a", ":moving:a", ":dead")] == ["a"] * 4
    assert read("n:queue:tasks:held:a:b").of == "a:b"
    assert read("n:registry:live-agents:info").of == "live-agents"


@pytest.mark.parametrize(
    "name",
    [
        *("", "x", "task:", "task:a b", "task:a:", "task:a:log:", "task:a:log:x", "task:a:logs", "task:a:history:1"),
        *(
            "task:-a",
            "task:" + "a" * 129,
            "request:",
            "agent:",
            "agent:a:b",
            "queue:agent:a:b",
            "queue:tasks:held:",
            "tasks:DANCING",
            "TASK:a",
        ),
        *("registry:", "registry::info", "registry:g:x", "registry:g:info:x", "office:"),
    ],
)
def test_other_keys_are_not_recognised(name: str) -> None:
    assert KeySpace(Keys()).read(name).kind is KeyKind.FOREIGN
