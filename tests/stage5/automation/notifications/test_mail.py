"""Notifications by e-mail: logins, TLS, addresses, and refusals."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from common.domain.errors import BadSetting
from stage5_ops.automation.notifications.delivery.mail import PORTS, MailServer
from tests.stage5.automation.notifications.conftest import NotificationHarness
from tests.stage5.automation.notifications.servers import SmtpServer, server_context, serving
from tests.support.certificates import create_certificate

OPS = "mailto:ops@example.com"


@pytest.fixture
def mailbox(harness: NotificationHarness) -> Iterator[SmtpServer]:
    mailbox = SmtpServer()
    with serving(mailbox.handle) as mailbox.port:
        harness.set(smtp_url=f"smtp://127.0.0.1:{mailbox.port}")
        yield mailbox


@pytest.fixture
def relay(mailbox: SmtpServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> SmtpServer:
    """A mail server that counts as another machine, with a certificate that nobody trusts."""
    monkeypatch.setattr("stage5_ops.automation.notifications.delivery.mail.is_loopback", lambda _: False)
    mailbox.tls = server_context(create_certificate(tmp_path))
    return mailbox


@pytest.mark.long
def test_a_mail_is_sent_once_accepted(harness: NotificationHarness, mailbox: SmtpServer) -> None:
    harness.set(smtp_url=f"SMTP://127.0.0.1:{mailbox.port}", smtp_from="Jörg <dts@bücher.example>")
    mailbox.answers["QUIT"] = "421 closing"
    harness.ends("job", name="Sicherung täglich", notify={"url": "MailTo:ops@example.com"})
    harness.notifies()
    (mail,) = mailbox.mails
    assert (mail["To"], mail["Subject"]) == ("ops@example.com", "dts: task job failed")
    assert mail["From"] == "Jörg <dts@xn--bcher-kva.example>"
    assert "name: Sicherung täglich" in mail.get_content()
    assert harness.sent()[0]["state"] == "sent"


@pytest.mark.long
def test_a_mail_without_a_server_says_what_is_missing(harness: NotificationHarness) -> None:
    assert harness.tests(OPS)["error"] == "there is no mail server: DTS_SMTP_URL is not set"


@pytest.mark.long
@pytest.mark.parametrize("scheme", ["smtp", "smtps"])
def test_a_relay_on_this_machine_needs_no_valid_certificate(
    scheme: str, harness: NotificationHarness, mailbox: SmtpServer, tmp_path: Path
) -> None:
    mailbox.tls = server_context(create_certificate(tmp_path, names="DNS:relay.example"))
    mailbox.tls_at_once = scheme == "smtps"
    harness.set(smtp_url=f"{scheme}://localhost:{mailbox.port}")
    assert harness.tests(OPS)["state"] == "sent"
    assert ("STARTTLS" in mailbox.commands) == (scheme == "smtp")


@pytest.mark.long
def test_a_relay_without_a_login_needs_no_valid_certificate(harness: NotificationHarness, relay: SmtpServer) -> None:
    assert harness.tests(OPS)["state"] == "sent"
    assert "STARTTLS" in relay.commands


@pytest.mark.parametrize("start", ["smtp://ann:hunter2@", "smtps://ann:hunter2@", "smtps://"])
def test_a_login_or_smtps_needs_a_valid_certificate(
    start: str, harness: NotificationHarness, relay: SmtpServer
) -> None:
    relay.tls_at_once = start.startswith("smtps")
    harness.set(smtp_url=f"{start}127.0.0.1:{relay.port}")
    assert "certificate is not valid" in harness.tests(OPS)["error"]
    assert (relay.logins, relay.mails) == ([], [])


def test_with_a_ca_the_certificate_is_verified_and_tls_required(
    harness: NotificationHarness, mailbox: SmtpServer, tmp_path: Path
) -> None:
    (tmp_path / "other").mkdir()
    ours, other = create_certificate(tmp_path), create_certificate(tmp_path / "other")
    harness.set(smtp_url=f"smtp://127.0.0.1:{mailbox.port}", smtp_ca=ours.ca)
    assert "offers no TLS" in harness.tests(OPS)["error"]
    mailbox.tls = server_context(other)
    assert "DTS_SMTP_CA names a file" in harness.tests(OPS)["error"]
    assert mailbox.mails == []
    mailbox.tls = server_context(ours)
    assert harness.tests(OPS)["state"] == "sent"


@pytest.mark.long
@pytest.mark.parametrize("mechanisms", ["PLAIN", "LOGIN"])
@pytest.mark.parametrize("login", ["ann%40example.com:B%C3%A4r%23", "ann@example.com:Bär%23"])
def test_the_login_is_sent_in_utf_8_and_is_the_sender(
    mechanisms: str, login: str, harness: NotificationHarness, mailbox: SmtpServer
) -> None:
    mailbox.mechanisms = mechanisms
    harness.set(smtp_url=f"smtp://{login}@127.0.0.1:{mailbox.port}")
    assert harness.tests(OPS)["state"] == "sent"
    assert mailbox.logins == [["ann@example.com", "Bär#"]]
    assert mailbox.mails[0]["From"] == "ann@example.com"


@pytest.mark.long
def test_smtps_on_a_port_without_tls_says_what_to_write(harness: NotificationHarness, mailbox: SmtpServer) -> None:
    harness.set(smtp_url=f"smtps://127.0.0.1:{mailbox.port}")
    assert harness.tests(OPS)["error"].endswith("write smtp instead of smtps in DTS_SMTP_URL")


@pytest.mark.long
@pytest.mark.parametrize(("is_465", "advice"), [(True, "this port needs smtps://"), (False, "write smtps://")])
def test_smtp_on_a_port_with_tls_says_what_to_write(
    is_465: bool, advice: str, harness: NotificationHarness, relay: SmtpServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    relay.tls_at_once = True
    if is_465:
        monkeypatch.setitem(PORTS, "smtps", relay.port)
    harness.set(within=1, smtp_url=f"smtp://127.0.0.1:{relay.port}")
    assert advice in harness.tests(OPS)["error"]


@pytest.mark.long
def test_a_server_without_tls_may_use_the_port_of_smtps(
    harness: NotificationHarness, mailbox: SmtpServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setitem(PORTS, "smtps", mailbox.port)
    assert harness.tests(OPS)["state"] == "sent"


@pytest.mark.long
def test_a_login_that_is_no_address_is_not_the_sender() -> None:
    assert MailServer.of("smtp://apikey:x@mail.example.com", "").sender == "dts@mail.example.com"


@pytest.mark.long
def test_a_wrong_password_is_tried_once_an_hour_and_not_shown(
    harness: NotificationHarness, mailbox: SmtpServer
) -> None:
    mailbox.answers["AUTH"] = "535 hunter2 is wrong"
    harness.set(smtp_url=f"smtp://ann:hunter2@127.0.0.1:{mailbox.port}")
    harness.ends("job", notify=OPS)
    harness.notifies()
    harness.ends("another", notify=OPS)
    harness.notifies(after=3500)
    assert len(mailbox.logins) == 1
    assert harness.sent()[0]["error"] == "the mail server refused the login in DTS_SMTP_URL: 535 *** is wrong"

    mailbox.answers.clear()
    harness.notifies(after=500)
    assert "task job failed" in mailbox.mails[0]["Subject"]


@pytest.mark.long
@pytest.mark.parametrize(
    ("command", "answer"),
    [
        ("AUTH", "454 4.7.0 Too many login attempts"),
        ("MAIL", "550 5.4.5 Daily user sending limit exceeded"),
        ("MAIL", "550 5.1.1 no such user"),
        ("RCPT", "550 Mailbox unavailable or access denied"),
        ("RCPT", "550 5.1.0 Sender address rejected: User unknown"),
        ("RCPT", "450 4.1.1 User unknown"),
        ("DATA", "550 Sender frequency limited"),
        ("DATA", "550 5.4.5 Daily user sending limit exceeded"),
        ("DATA", "554 a new reason"),
    ],
)
def test_a_mail_arrives_after_a_refusal_that_was_not_about_it(
    command: str, answer: str, harness: NotificationHarness, mailbox: SmtpServer
) -> None:
    mailbox.answers[command] = answer
    harness.set(smtp_url=f"smtp://ann:hunter2@127.0.0.1:{mailbox.port}")
    harness.ends("job", notify=OPS)
    harness.notifies()
    assert harness.sent()[0]["error"].endswith(answer)

    mailbox.answers.clear()
    harness.notifies(after=60)
    assert harness.sent()[0]["state"] == "sent"


@pytest.mark.long
@pytest.mark.parametrize(
    ("command", "answer"),
    [
        ("RCPT", "550 5.1.1 The email account that you tried to reach does not exist"),
        ("RCPT", "550 Mailbox not found"),
        ("DATA", "550 Mail content denied"),
        ("DATA", "552 5.3.4 Message size exceeds fixed limit"),
    ],
)
def test_a_mail_is_given_up_for_its_address_or_its_content(
    command: str, answer: str, harness: NotificationHarness, mailbox: SmtpServer
) -> None:
    mailbox.answers[command] = answer
    harness.ends("job", notify=OPS)
    harness.notifies()
    assert harness.sent()[0]["state"] == "failed"


@pytest.mark.long
@pytest.mark.parametrize(
    ("written", "address"),
    [
        ("ops%2Bdts@example.com", "ops+dts@example.com"),
        ("ops+dts@example.com", "ops+dts@example.com"),
        ("ops@bücher.example", "ops@xn--bcher-kva.example"),
        ("ops@b%C3%BCcher.example", "ops@xn--bcher-kva.example"),
    ],
)
def test_an_address_is_decoded(written: str, address: str, harness: NotificationHarness, mailbox: SmtpServer) -> None:
    assert harness.tests(f"mailto:{written}")["state"] == "sent"
    assert f"rcpt to:<{address}>" in map(str.lower, mailbox.commands)


@pytest.mark.long
@pytest.mark.parametrize(
    "written", ["a%0D%0ABcc:b@example.com", "a%2Cb@example.com", "a%40b@example.com", "jörg@example.com"]
)
def test_an_address_that_cannot_be_sent_to_fails_at_once(
    written: str, harness: NotificationHarness, mailbox: SmtpServer
) -> None:
    harness.ends("job", notify=f"mailto:{written}")
    harness.notifies()
    assert (harness.sent()[0]["state"], mailbox.mails) == ("failed", [])


@pytest.mark.long
@pytest.mark.parametrize(
    ("wrong", "name"),
    [
        ({"smtp_url": "smtp://ann:hunter2#x@mail.example.com"}, "DTS_SMTP_URL"),
        ({"smtp_url": "smtp://ann:1234/hunter2@mail.example.com"}, "DTS_SMTP_URL"),
        ({"smtp_url": "smtp://ann:hunter2＠@mail.example.com"}, "DTS_SMTP_URL"),
        ({"smtp_url": "smtp://mail.example.com", "smtp_ca": "/no/such.pem"}, "DTS_SMTP_CA"),
        ({"smtp_url": "smtp://mail.example.com", "smtp_from": "a@example.com\nBcc: b@example.com"}, "DTS_SMTP_FROM"),
    ],
)
def test_a_wrong_setting_is_named_without_the_password(wrong: dict[str, Any], name: str) -> None:
    with pytest.raises(BadSetting, match=f"^{name}: ") as refused:
        NotificationHarness(**wrong)
    assert "hunter2" not in str(refused.value)


def test_another_machine_gets_no_password_without_tls(
    harness: NotificationHarness, mailbox: SmtpServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("stage5_ops.automation.notifications.delivery.mail.is_loopback", lambda _: False)
    harness.set(smtp_url=f"smtp://ann:secret@127.0.0.1:{mailbox.port}")
    assert "no password is sent" in harness.tests(OPS)["error"]
    assert mailbox.logins == []
