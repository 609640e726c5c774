"""In stage 5, only store modules send Redis commands, and a field of a hash is spelled only where it is declared."""

import ast
import re
from collections.abc import Collection, Iterator
from pathlib import PurePosixPath

import pytest
from redis.commands.core import CoreCommands

from tests.support.doc_pages import ROOT

pytestmark = pytest.mark.long

EXCEPTIONS = {}
"""The modules that send commands although they are no stores, and why."""

SENDERS = {"Scripts", "read_hashes", "read_fields", "read_row", "scan_members"}
"""The helpers that send commands with a client that they are given."""
COMMANDS = {name for name in dir(CoreCommands) if not name.startswith("_")}
COMMANDS |= {"pipeline", "pubsub", "execute_command", "send_command", "send_packed_command"}
UNMISTAKABLE = re.compile(
    r"[hxz](?!ello).+|[lr](push|pop|range|len|trim|rem)|s(add|rem|card|members|ismember|scan.*)|[gs]etrange|strlen|m[gs]et"
    r"|eval.*|script_.+|register_script|scan_iter|dbsize|pipeline|pubsub|.+_command"
)
"""The commands that no other object has as a method. The others, like `get`, are recognized by their receiver."""
CLIENT = re.compile(r"(redis|pipe|pipeline)(\(.*\))?$", re.IGNORECASE)

OWNERS = {
    "common/features/stage5/flows/phases.py": {"unresolved"},
    "common/features/stage5/teams/stored_run.py": {"stub", "jobNumber", "jobRevision", "jobRequest", "jobStartedBy"},
    "common/features/workflows/store.py": {"parentRound"},
    "common/features/schedules/store.py": {"ranEarly", "troubleId"},
    "stage5_ops/base/store/tasks.py": {
        *("vouched", "vouchedRevision", "stepRound", "stepWakes", "stepValues"),
        *("childRound", "childSucceeded", "itemOf", "itemCount", "itemsDigest", "itemsMade"),
    },
    "stage5_ops/base/store/leases.py": {"leaseMs", "strays", "unreadyId"},
    "stage5_ops/automation/late_runs/store.py": {"lateChecked", "lateNext", "lateEntry", "rewoundFrom"},
}
"""The fields whose names mean nothing else, by the module that declares them."""


def is_store(path: str) -> bool:
    file = PurePosixPath(path)
    return file.name == "store.py" or file.name.endswith("_store.py") or "store" in file.parent.parts


def commands_in(source: str) -> Iterator[str]:
    """Yield each use of a Redis command, also one that is passed on without being called."""
    nodes = list(ast.walk(ast.parse(source)))
    assignments = [node for node in nodes if isinstance(node, ast.Assign) and isinstance(node.value, ast.Attribute)]
    clients = {ast.unparse(node.targets[0]) for node in assignments if CLIENT.search(ast.unparse(node.value))}
    for node in nodes:
        match node:
            case ast.Attribute(receiver, name) if name in COMMANDS:
                if UNMISTAKABLE.fullmatch(name) or CLIENT.search(text := ast.unparse(receiver)) or text in clients:
                    yield f"{node.lineno}: {name}"
            case ast.Call(ast.Name(name) | ast.Attribute(attr=name)) if name in SENDERS:
                yield f"{node.lineno}: {name}"


def fields_in(source: str, names: Collection[str]) -> set[str]:
    texts = (node.value for node in ast.walk(ast.parse(source)) if isinstance(node, ast.Constant))
    return {text for text in texts if isinstance(text, str) and text in names}


def sources(*folders: str) -> dict[str, str]:
    files = (file for folder in folders for file in ROOT.glob(f"{folder}/**/*.py"))
    return {file.relative_to(ROOT).as_posix(): file.read_text() for file in files}


def test_only_stores_send_redis_commands() -> None:
    others = {path: source for path, source in sources("stage5_ops").items() if not is_store(path)}
    sending = {path: found for path, source in others.items() if (found := list(commands_in(source)))}
    assert {path: found for path, found in sending.items() if path not in EXCEPTIONS} == {}
    assert sending.keys() == EXCEPTIONS.keys()


def test_stage_5_spells_a_field_only_where_it_is_declared() -> None:
    names = set().union(*OWNERS.values())
    # Most files need not be parsed.
    mention = re.compile(f"""["']({"|".join(names)})["']""")
    suspects = {path: source for path, source in sources("stage5_ops").items() if mention.search(source)}
    spelled = {path: fields_in(source, names - OWNERS.get(path, set())) for path, source in suspects.items()}
    assert {path: found for path, found in spelled.items() if found} == {}
    assert {path: fields_in((ROOT / path).read_text(), own) for path, own in OWNERS.items()} == OWNERS


def test_one_module_of_dts_spells_the_field_unresolved() -> None:
    everything = sources("common", "dts_*", "stage*").items()
    spelling = [path for path, source in everything if "unresolved" in source and fields_in(source, ["unresolved"])]
    assert spelling == ["common/features/stage5/flows/phases.py"]


@pytest.mark.parametrize(
    "line",
    [
        "store.redis.get(key)",
        "self._redis.exists(key)",
        "client = store.redis; client.delete(key)",
        "resources.redis().delete(key)",
        "client.hmget(key, 'status')",
        "with client.pipeline() as batch: ...",
        "send = client.sadd if lost else print",
        "Scripts(store.redis, store.keys)",
        "hashes.read_hashes(store.redis, keys)",
    ],
)
def test_a_command_is_found(line: str) -> None:
    assert list(commands_in(line))


@pytest.mark.parametrize("line", ["fields.get('a')", "path.exists()", "log.info('a')", "Presence(store.redis, keys)"])
def test_other_calls_are_not_taken_for_commands(line: str) -> None:
    assert not list(commands_in(line))


def test_a_field_is_found_in_code_but_not_in_a_sentence() -> None:
    assert fields_in("fields.get('unresolved')", ["unresolved"]) == {"unresolved"}
    assert not fields_in("'An unresolved step.'  # unresolved", ["unresolved"])


def test_a_store_is_known_by_its_path() -> None:
    assert all(map(is_store, ["a/store.py", "a/session_store.py", "a/store/tasks.py"]))
    assert not any(map(is_store, ["a/restore.py", "a/store_client.py", "a/pages.py"]))
