"""Every Python name of dts that the manual, the READMEs and the examples show can be imported."""

import re
from collections.abc import Iterator
from contextlib import suppress
from importlib.util import find_spec
from pkgutil import resolve_name

from tests.support.doc_pages import ROOT, markdown_files

PACKAGE = r"(?:common|dts_(?:client|simulation|start|tools)|stage[1-5]_(?:mvp|zk|kafka|api|ops))"
DOTTED_NAME = re.compile(rf"(?<![\w./-]){PACKAGE}(?:\.\w+)+(?::\w+)?")
FROM_IMPORT = re.compile(rf"\bfrom ({PACKAGE}(?:\.\w+)*) import (\([^)]*\)|[\w ,]+)")
PAGES = [*markdown_files(), *ROOT.glob("examples/**/*.py"), *ROOT.glob("examples/**/*.yaml")]
NAME_WHAT_WAS_REMOVED = {ROOT / "CHANGELOG.md"}


def names_in(text: str) -> Iterator[str]:
    """Yield the dotted names and the imported names, as `resolve_name` takes them."""
    yield from DOTTED_NAME.findall(text)
    for module, imported in FROM_IMPORT.findall(text):
        without_comments = re.sub(r"#.*", "", imported)
        for name in re.findall(r"(?:^|[(,])\s*(\w+)", without_comments):
            yield f"{module}.{name}"


def resolves(name: str) -> bool:
    # Lua's `require` takes dotted names too.
    if (ROOT / f"{name.replace('.', '/')}.lua").is_file():
        return True
    # A module is only looked for, because some, like the solutions of the course, run when they are imported.
    with suppress(ImportError, ValueError):
        if find_spec(name):
            return True
    try:
        resolve_name(name)
    except ImportError, AttributeError:
        return False
    return True


def test_dotted_names_and_imports_are_found() -> None:
    text = "`common.clock.Clock`, a.common.b, common/x.py\nfrom dts_client import (\n  Client as C,  # a, b\n  Task,\n)"
    assert list(names_in(text)) == ["common.clock.Clock", "dts_client.Client", "dts_client.Task"]


def test_a_missing_module_or_attribute_does_not_resolve() -> None:
    assert not resolves("common.no_such_module")
    assert not resolves("common.clock.NoSuchClock")


def test_every_documented_name_resolves() -> None:
    pages = set(PAGES) - NAME_WHAT_WAS_REMOVED
    shown = {(str(page.relative_to(ROOT)), name) for page in pages for name in names_in(page.read_text())}
    assert ("docs/reference/dts_client.md", "dts_client.Client") in shown
    assert [(page, name) for page, name in sorted(shown) if not resolves(name)] == []
