"""`dts server` works with warnings as errors."""

import sys
from pathlib import Path

import pytest

from dts_tools.lab.until import until
from tests.stage5.hosting.server.running import ServerProcess
from tests.support.doc_pages import ROOT


@pytest.mark.long
def test_a_server_archives_a_run_and_finds_it_again(tmp_path: Path) -> None:
    env = {"PYTHONWARNINGS": "error", "PYTHONPATH": str(ROOT), "DTS_RETENTION": "1"}
    with ServerProcess(tmp_path, env=env) as server:
        with server.start().client() as client:
            steps = {
                "shell": {"content": 'echo needle | tee "$TASK_RETURN"', "returns": "text"},
                "call": {"type": "CALL", "content": "string:capwords", "params": {"s": {"task": "shell"}}},
                "script": {"type": "PYTHON", "content": "import sys; print(sys.version)"},
            }
            client.put_job("mixed", workflow={"tasks": steps})
            run = client.run_job("mixed").run_id
            until(lambda: server.is_stub(f"{run}.call"), within=120)

            assert client.result_of(f"{run}.call") == "Needle"
            server.env |= {"DTS_API_URL": server.url, "DTS_API_TOKEN": server.token}
            assert server.succeeds("logs", "mixed#1.script") == f"{sys.version}\n"
            assert f"{run}.shell" in server.succeeds("list", "--grep", "needle")
        assert server.stop() == 0
        assert not [
            line for line in (server.log + server.errors).splitlines() if "Warning" in line or "Traceback" in line
        ]
