"""A release over three joined agents, from the console of a real `dts server`, with its messages by mail and chat."""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from selenium.webdriver import Chrome
from selenium.webdriver.common.keys import Keys

from dts_tools.lab.until import until
from tests.stage5.agents.joined.servers import Site
from tests.stage5.automation.notifications.receiver import WebhookReceiver, receiving
from tests.stage5.automation.notifications.servers import SmtpServer, serving
from tests.stage5.console.server_page import ServerPage

pytestmark = pytest.mark.long

MACHINES = ("web1", "web2", "web3")
INSTALL = """echo "install $PARAM_VERSION $DTS_AGENT" >> {ledger}
if [ "$PARAM_VERSION $DTS_AGENT" = "1.4.1 web2" ]; then echo "No space left on device"; exit 2; fi
"""
WAIT = 120


@dataclass(frozen=True)
class Team:
    site: Site
    mailbox: SmtpServer
    chat: WebhookReceiver

    def messages_about(self, run_url: str) -> tuple[str, str]:
        """Wait for the mail and the chat's message that link to a run, and return their texts."""

        def mail() -> str:
            texts = (f"{mail['Subject']}\n{mail.get_content()}" for mail in self.mailbox.mails)
            return next((text for text in texts if run_url in text), "")

        def message() -> str:
            return next((said["text"] for said in self.chat.said if run_url in said["text"]), "")

        return until(mail, WAIT, what="the mail"), until(message, WAIT, what="the message in the chat")


@pytest.fixture
def team(tmp_path: Path) -> Iterator[Team]:
    mailbox = SmtpServer()
    with serving(mailbox.handle) as port, receiving() as chat:
        settings = {"DTS_SMTP_URL": f"smtp://127.0.0.1:{port}", "DTS_NOTIFY_NETWORKS": "127.0.0.1"}
        with Site(tmp_path, settings) as site:
            site.start()
            for name in MACHINES:
                site.join(name, "role=web")
            yield Team(site, mailbox, chat)


def release_job(ledger: Path, receivers: list[str]) -> dict[str, Any]:
    install = {"content": INSTALL.format(ledger=ledger), "onEach": True, "labels": {"role": "web"}}
    rollback = {"content": f'echo "rollback $DTS_AGENT" >> {ledger}', "when": "failure", "undoes": "install"}
    tasks = {
        "install": install | {"atOnce": 1, "stopAfter": 1},
        "rollback": rollback | {"onEach": {"reached": "install"}},
    }
    return {"params": {"version": {"type": "text"}}, "workflow": {"tasks": tasks, "notify": receivers}}


def start_release(page: ServerPage, version: str) -> str:
    """Start the job with its form, and return the address of the run."""
    page.open("/jobs/release#run")
    page.type("[name=param-version]", version)
    page.click("#start")
    return page.arrives_at("/workflows")


def test_a_rollout_stops_and_rolls_back_and_the_team_hears_of_it(team: Team, chrome: Chrome, tmp_path: Path) -> None:
    ledger = tmp_path / "ledger"
    with team.site.client() as client:
        client.put_job("release", **release_job(ledger, ["mailto:ops@example.com", f"mattermost+{team.chat.url}"]))
    page = ServerPage(chrome, team.site.url, team.site.server.token)

    failed = start_release(page, "1.4.1")
    for text in team.messages_about(failed):
        assert re.search(r"release.*failed", text)
        assert "web2" in text
        assert "No space left on device" in text
    page.shows("main", "rolled back")
    page.shows("main", "No space left on device")
    first, second, *rollbacks = ledger.read_text().splitlines()
    assert (first, second) == ("install 1.4.1 web1", "install 1.4.1 web2")
    assert sorted(rollbacks) == ["rollback web1", "rollback web2"]

    ledger.unlink()
    succeeded = start_release(page, "1.4.2")
    for text in team.messages_about(succeeded):
        assert re.search(r"release.*works again", text)
    assert ledger.read_text().splitlines() == [f"install 1.4.2 {name}" for name in MACHINES]
    assert [mail["To"] for mail in team.mailbox.mails] == ["ops@example.com"] * 2
    assert len(team.chat.said) == 2

    page.open("/notifications")
    page.shows("tbody", "Workflow failed")
    page.shows("tbody", "Workflow works again")
    until(lambda: page.text("tbody").count("Sent") == 4, WAIT, what="all messages to be listed as sent")

    page.open("/runs")
    page.type("[name=param]", "version=1.4.1", Keys.ENTER)
    until(lambda: "release #1" in page.text("tbody") and "release #2" not in page.text("tbody"), WAIT)
