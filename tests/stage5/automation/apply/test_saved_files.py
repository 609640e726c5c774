"""Files and values as people save and type them, on a real server. A ledger shows what has run."""

from pathlib import Path

import pytest

from tests.stage5.hosting.server.running import ServerProcess

pytestmark = pytest.mark.long

JOB = """\
jobId: pay
files: [pay.sh, shops.txt]
params: {shop: {}}
once: [shop]
task: {content: ./pay.sh, labels: {zone: b}, env: {LEDGER: %s}}
schedule: {cron: 0 9 * * *, timezone: Asia/Shanghai, from: 2099-01-07, until: 2099-01-08, params: {shop: east}}
"""
SCRIPT = """\
#!/bin/sh
echo "[$PARAM_SHOP]" >> "$LEDGER"
cat shops.txt >> "$LEDGER"
"""


def test_a_job_from_windows_runs_once_for_a_value_with_and_without_a_blank(tmp_path: Path) -> None:
    ledger, jobs = tmp_path / "ledger", tmp_path / "jobs"
    jobs.mkdir()
    for name, text in {"pay.yaml": JOB % ledger, "pay.sh": SCRIPT, "shops.txt": "north\n"}.items():
        (jobs / name).write_text(text, "utf-8-sig", newline="\r\n")
    (jobs / "pay.sh").chmod(0o755)
    settings = {"DTS_LABELS": "role=db， zone=b"}
    with ServerProcess(tmp_path / "server", env=settings).start() as server:
        server.env |= {"DTS_API_URL": server.url, "DTS_API_TOKEN": server.token}
        server.succeeds("apply", jobs, "--source", "jobs")
        server.succeeds("run", "pay", "-p", "shop=north ", "--wait")
        assert "has done this work" in server.succeeds("run", "pay", "-p", "shop=north", code=4)
        assert "2099-01-08T15:59:59" in server.succeeds("job", "get", "pay", "--json")
        assert "several labels" in server.succeeds("agent", "label", "w2", "role=db， zone=b", code=2)
        (jobs / "pay.yaml").write_text((JOB % ledger).replace("{zone: b}", '{role: "db， zone=b"}'), "utf-8")
        assert "further labels" in server.succeeds("apply", jobs, "--source", "jobs", code=2)
    assert ledger.read_bytes() == b"[north]\n" + (jobs / "shops.txt").read_bytes()
