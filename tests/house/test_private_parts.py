"""The private parts of libraries that dts uses: each library still has them, and only one file of dts uses them."""

import ast
import inspect
import pkgutil
import re
from collections.abc import Iterator
from functools import cache

import pytest

from tests.support.doc_pages import ROOT

pytestmark = pytest.mark.long

USED = {
    "stage4_api/api/serving/server.py": {
        "gunicorn.workers.gthread": "_DEFER",
        "gunicorn.workers.gthread:PollableMethodQueue": "_queue",
    },
    "common/queues/kafka/client/internals.py": {
        "kafka:KafkaAdminClient": "_controller_id _send_request_to_controller",
        "kafka:KafkaConsumer": "_coordinator _fetcher",
        "kafka:KafkaProducer": "_closed _sender",
        "kafka.consumer.fetcher:Fetcher": "_completed_fetches _fetch_futures _reset_task",
        "kafka.coordinator.consumer:ConsumerCoordinator": "_join_task",
        "kafka.net.manager:KafkaConnectionManager": "_build_transport _connect",
        "kafka.net.transport:KafkaTCPTransport": "_sock_recv",
    },
    "common/registries/zookeeper/connection.py": {
        "kazoo.client:KazooClient": "_call _connection _pending",
        "kazoo.protocol.connection:ConnectionHandler": (
            "_connect _connection_routine _expand_client_hosts _invoke _read _read_socket _socket _submit"
        ),
    },
    "common/redis_client/internals.py": {
        "redis:Connection": "_sock",
        "redis:SSLConnection": "_wrap_socket_with_ssl",
    },
    "common/rpc/transport.py": {
        "rpyc:Connection": "_box _box_exc _request_handlers _unbox _unbox_exc",
    },
    "stage4_api/api/app.py": {"werkzeug.routing:Rule": "_compile_builder"},
    "dts_client/django.py": {"django_tasks.base:TaskResult": "_return_value"},
}
"""The file of dts -> the module or class of the library -> its private names."""
PARTS = [(owner, name) for owners in USED.values() for owner, names in owners.items() for name in names.split()]
LIBRARIES = {re.split("[.:]", owner)[0] for owner, _ in PARTS}
NOT_OF_LIBRARIES = {
    *("_asdict", "_exit", "_fields", "_getframe", "_make", "_name_", "_replace", "_value", "_value_"),
    *("_Server", "_check_size", "_clock", "_operation_names", "_redis", "_store"),
}
"""Private names of Python, and those that one file of dts uses from another."""
WITHOUT_LIBRARIES = r"common/executors/warm/|dts_client/(?!django)"
"""These files need only the standard library."""
PRIVATE = re.compile(r"_[a-zA-Z]\w*")


@cache
def code_of(owner: str) -> str:
    """Return the code of a module, or of a class and its bases, without docstrings and comments."""
    found = pkgutil.resolve_name(owner)
    parts = [part for part in getattr(found, "__mro__", [found]) if part is found or "__firstlineno__" in vars(part)]
    return re.sub(r'(?s:""".*?""")|# .*', "", "\n".join(map(inspect.getsource, parts)))


@cache
def defines(owner: str, name: str) -> bool:
    return bool(re.search(rf"def {name}\(|(self\.|^ *){name}(:| =)", code_of(owner), re.MULTILINE))


@pytest.mark.parametrize(("owner", "name"), PARTS)
def test_the_library_still_has_the_private_part(owner: str, name: str) -> None:
    """This reads the library's code, because an override or a default of `getattr` works without the part, too."""
    assert defines(owner, name)
    if f"def {name}(" in code_of(owner):
        assert re.search(rf"self\.{name}\b", code_of(owner)), "the library does not call it any more"


def test_only_the_listed_files_use_private_parts_and_only_the_listed_ones() -> None:
    """If this fails: move the use to the library's file, and add its name to USED.

    A name of Python or of dts goes into NOT_OF_LIBRARIES.
    """
    files = {
        name: file.read_text()
        for package in ROOT.glob("*/__init__.py")
        for file in package.parent.rglob("*.py")
        if not re.match(f"tests/|benchmarks/|{WITHOUT_LIBRARIES}", name := file.relative_to(ROOT).as_posix())
    }
    found = {(file, name) for file, text in files.items() for name in of_other_objects(text)} | {*inherited(files)}
    listed = {(file, name) for file, owners in USED.items() for names in owners.values() for name in names.split()}
    assert sorted(found - listed) == []
    assert sorted(listed - found) == []


def of_other_objects(text: str) -> set[str]:
    """Return the private names that the code imports from LIBRARIES, or uses on another object than `self`."""
    # Parsing all files would take seconds.
    if not re.search(r'(?<!\bself)\._[a-zA-Z]|"_[a-zA-Z]|import (\([^)]*|.*)\b_[a-zA-Z]', text):
        return set()
    names: list[str] = []
    for node in ast.walk(ast.parse(text)):
        match node:
            case ast.Attribute(value=value, attr=name) if PRIVATE.fullmatch(name):
                names += [name] if ast.unparse(value) not in ("self", "cls", "super()") else []
            case ast.Call(func=function, args=[_, ast.Constant(value=str(name)), *_]):
                names += [name] if ast.unparse(function).rstrip("_").endswith("attr") else []
            case ast.Import() | ast.ImportFrom():
                names += [part for path in imported(node).values() for part in re.split("[.:]", path)]
    own = set(re.findall(r"(?:def |self\.)(\w+)(?:\(| =|,)", text)) - {name for _, name in PARTS}
    return {name for name in names if PRIVATE.fullmatch(name)} - own - NOT_OF_LIBRARIES


def imported(node: ast.AST) -> dict[str, str]:
    """Return what a statement imports from LIBRARIES, like {"Retry": "redis.retry:Retry"}."""
    if not isinstance(node, ast.Import | ast.ImportFrom):
        return {}
    module = f"{node.module}:" if isinstance(node, ast.ImportFrom) else ""
    paths = {alias.asname or alias.name: module + alias.name for alias in node.names}
    return {name: path for name, path in paths.items() if re.split("[.:]", path)[0] in LIBRARIES}


def inherited(files: dict[str, str]) -> Iterator[tuple[str, str]]:
    """Yield each file with the private names that its classes override or inherit from LIBRARIES."""
    of_dts: dict[str, set[str]] = {}
    for file, text in files.items():
        if re.search(rf"^ *(from|import) ({'|'.join(LIBRARIES)})\b(?s:.*)^ *class \w+\(", text, re.MULTILINE):
            yield from ((file, name) for name in _inherited_in(text, of_dts))
    # Again, for the subclasses of the classes that were found.
    for file, text in files.items():
        if re.search(rf"class \w+\([^)]*\b({'|'.join(of_dts)})\b", text):
            yield from ((file, name) for name in _inherited_in(text, of_dts))


def _inherited_in(text: str, of_dts: dict[str, set[str]]) -> Iterator[str]:
    """`of_dts` has the bases in LIBRARIES by the name of a class. The classes of this file are added."""
    nodes = list(ast.walk(ast.parse(text)))
    imports = {name: path for node in nodes for name, path in imported(node).items()}
    for kind in (node for node in nodes if isinstance(node, ast.ClassDef)):
        bases: set[str] = set()
        for first, dot, rest in (ast.unparse(base).partition(".") for base in kind.bases):
            bases |= {imports[first] + dot + rest} if first in imports else of_dts.get(first, set())
        if bases:
            of_dts[kind.name] = bases
        for name in set(re.findall(rf"\b{PRIVATE.pattern}", ast.unparse(kind))):
            if any(defines(base, name) for base in bases):
                yield name
