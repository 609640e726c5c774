"""The commands of docs/workflows.md and examples/rollbacks.md work as typed, on a new server."""

from pathlib import Path

import pytest

from tests.stage5.agents.joined.servers import Site
from tests.stage5.processes import open_shell
from tests.support.doc_pages import ROOT
from tests.support.doc_shell import commands_on


@pytest.mark.long
def test_the_commands_print_what_the_page_shows(tmp_path: Path, own_site: Site) -> None:
    own_site.join("web1")
    with open_shell(tmp_path, own_site.server.env | {"COLUMNS": "200"}) as shell:
        for typed in [*commands_on(ROOT / "docs/workflows.md"), *commands_on(ROOT / "examples/rollbacks.md")]:
            seen = shell.run(typed.command, within=180)
            assert typed.fits(seen), f"$ {typed.command}\n--- the page says\n{typed.printed}\n--- it printed\n{seen}"
