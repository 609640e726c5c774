"""Follows docs/guide.md and its sequel in examples/small-team on three empty machines, as a user without root."""

from pathlib import Path

import pytest

from dts_tools.lab.until import until
from tests.stage5.deploy.ladder import DTS, Site, commands_by_machine, site
from tests.support.doc_pages import ROOT
from tests.support.doc_shell import DocumentedCommand

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]

EXIT_CODES = {"FAILED": 1, "agent-lost": 1, "there is no job": 3}
"""The commands with these words in their documented output fail on purpose."""
MESSAGES = (
    "this is a test",
    "run count-orders #1 failed",
    "waits for approval",
    "dts logs 'release#2'",
    "#2 works again",
    "backup #1 failed",
)
PAGES = ("docs/guide.md", "examples/small-team/README.md")


def follow(there: Site, machine: str, typed: DocumentedCommand) -> None:
    if code := next((code for words, code in EXIT_CODES.items() if words in typed.printed), 0):
        typed = DocumentedCommand(f"{typed.command}; test $? = {code}", typed.printed)
    if typed.command.startswith(("dts status", "dts get")):
        until(lambda: typed.fits(there.run(machine, f"{typed.command}; :")), within=120, every=2, what=typed.printed)
    there.type(machine, typed)


@pytest.mark.needs("root", "ip", "git", "curl", "ps", "bwrap")
def test_the_guide_leads_from_a_crontab_to_a_second_team(tmp_path: Path) -> None:
    with site(tmp_path) as there:
        chat = there.offer_receiver()
        there.variables["CHAT"] = "slack+http://chat.internal/hook"
        # pipx puts the program there.
        there.run("server-1", f"mkdir -p ~/.local/bin && ln -s '{DTS}' ~/.local/bin")
        for page in PAGES:
            for machine, typed in commands_by_machine((ROOT / page).read_text()):
                follow(there, machine, typed)

        for words in MESSAGES:
            until(lambda words=words: any(words in message["text"] for message in chat.said), within=60, what=words)
        assert "an-example-value" not in str(chat.said)
        assert there.run("server-1", "dts logs release#2.install.1") == "installed shop-1.2.tar.gz on server-1\n"
