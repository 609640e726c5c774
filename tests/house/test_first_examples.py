"""The examples at the top of the manual's pages, and of some sections, work as typed, on a new server."""

import re
from pathlib import Path

import pytest

from tests.stage5.agents.joined.servers import Site
from tests.stage5.processes import open_shell
from tests.support.doc_pages import ROOT

PRINTED = {
    "tasks": r"hello from web1",
    "functions": r"^3$",
    "files": r"^Hello from web1$",
    "reuse": r"^(\d+)$.*^\1$",
    "artifacts": r"disks\.txt",
    "tasks#Search in output": r"^ +psql: connection refused$",
    "schedules": r"At 02:30 every day",
    "coming-from": r"scheduleId: backup",
}


@pytest.mark.long
def test_the_first_example_of_a_page_works(tmp_path: Path, own_site: Site) -> None:
    own_site.join("web1")
    with open_shell(tmp_path, own_site.server.env | {"COLUMNS": "200"}) as shell:
        for place, expected in PRINTED.items():
            page, _, heading = place.partition("#")
            text = (ROOT / f"docs/{page}.md").read_text().partition(f"# {heading}")[2]
            example = re.findall(r"```sh\n(.*?)```", text, re.DOTALL)[0]
            printed = shell.run(f'(set -e\n{example}); echo "exit code $?"', within=180)
            assert re.search(expected + r".*exit code 0\n\Z", printed, re.DOTALL | re.MULTILINE), printed
