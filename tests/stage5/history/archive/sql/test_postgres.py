"""The archive on a PostgreSQL that fails over, or that uses TLS."""

import re
from contextlib import closing
from pathlib import Path

import pytest

from common.domain.errors import BadSetting, Unavailable
from dts_tools.lab.ports import LOOPBACK
from stage5_ops.history.archive.sql.database import ArchiveDatabase
from tests.stage5.history.archive.sql.made import task
from tests.stage5.history.archive.sql.own_postgres import own_postgres
from tests.support.certificates import create_certificate, create_issuing_ca
from tests.support.doc_pages import ROOT

pytestmark = pytest.mark.long


def test_archiving_continues_when_the_address_follows_a_failover(monkeypatch: pytest.MonkeyPatch) -> None:
    # Like a name in DNS, PGPORT decides where new connections go, and leaves the open ones alone.
    url = f"postgresql://postgres@{LOOPBACK}/postgres"
    with own_postgres() as first, own_postgres() as second, closing(ArchiveDatabase(url, 60)) as database:
        first.create()
        first.start()
        second.copy(first)
        second.follow(first)
        monkeypatch.setenv("PGPORT", str(first.port))
        database.store([task("before")])

        first.stop()
        second.promote()
        first.follow(second)
        with database.reading(), database.reading():
            assert database.totals() == {"SUCCESS": 1}
        with pytest.raises(Unavailable, match="read-only") as refused:
            database.store([task("after")])

        monkeypatch.setenv("PGPORT", str(second.port))
        database.store([task("after")])
        assert database.totals() == {"SUCCESS": 2}
        assert "must lead to the primary" in str(refused.value)

        both = f"postgresql://postgres@/postgres?host={LOOPBACK}:{first.port}&host={LOOPBACK}:{second.port}"
        listed = f"postgresql://postgres@/postgres?host={LOOPBACK},{LOOPBACK}&port={first.port},{second.port}"
        for number, url in enumerate((both, listed, f"{both}&target_session_attrs=read-write")):
            with closing(ArchiveDatabase(url, 60)) as standby_first:
                standby_first.store([task(f"by either host {number}")])
        assert database.totals() == {"SUCCESS": 5}
        with pytest.raises(BadSetting, match="host=B:5432&target_session_attrs=read-write"):
            ArchiveDatabase("postgresql://dts@db-1:5432,db-2:5432/dts")


def test_the_url_of_the_manual_works_with_the_root_ca_and_errors_ask_for_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HOME", str(tmp_path))
    root, files = create_issuing_ca(tmp_path), create_certificate(tmp_path)
    files.certificate.write_text(files.certificate.read_text() + files.ca.read_text())
    (options,) = re.findall(r"`postgresql://\S+\?(sslmode=\S+)`", (ROOT / "docs/archive.md").read_text())
    with own_postgres() as server:
        server.create()
        server.start_with_tls(files)

        def connect(options: str) -> tuple[str, str]:
            with closing(ArchiveDatabase(f"{server.url}?{options}", 60)) as database:
                return database.identify()

        with pytest.raises(Unavailable, match=r"does not exist.*provide the file.*sslrootcert=FILE"):
            connect("sslmode=verify-full")
        with pytest.raises(Unavailable, match=r"verify failed.*root CA.*issuing CA is not enough"):
            connect(options.replace("/etc/dts/root-ca.pem", str(files.ca)))
        assert connect(options.replace("/etc/dts/root-ca.pem", str(root))) == ("", "")
