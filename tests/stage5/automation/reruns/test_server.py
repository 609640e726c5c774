"""`dts retry --from` with a real server and agent."""

import pytest

from tests.stage5.agents.joined.servers import Site

pytestmark = pytest.mark.long

EXTRACT = r'printf "rows \377\n"; head -c 3000000 /dev/urandom > "$TASK_ARTIFACTS/data"; echo 7 > "$TASK_RETURN"'


def test_days_run_again_in_order_with_the_same_output_value_and_artifacts(site: Site) -> None:
    convert = 'echo "$PARAM_DAY $PARAM_ROWS $PARAM_FACTOR"; cd "$TASK_NEEDS"; find . -type f | sort | xargs cksum'
    steps = {
        "extract": {"content": EXTRACT, "returns": "json"},
        "factor": {"type": "CALL", "content": "builtins:dict", "kwargs": {"n": 1.5}},
        "convert": {
            "content": convert,
            "params": {"rows": {"task": "extract"}, "factor": {"task": "factor", "at": "/n"}},
        },
    }
    site.request("PUT", "/api/v1/jobs/redo", {"params": {"day": {"type": "date"}}, "workflow": {"tasks": steps}})
    with site.client() as client:
        for day in ("2027-01-01", "2027-01-02"):
            run = site.request("POST", "/api/v1/jobs/redo/runs", {"params": {"day": day}}).json()["workflowId"]
            assert client.wait(f"{run}.convert", 60).status == "SUCCESS", client.task(f"{run}.factor").result
        refused = site.dts("retry", "redo#1", "--from", "konvert")
        assert (refused.returncode, "has no step 'konvert'" in refused.stderr) == (4, True)

        done = site.dts("retry", "redo#2", "redo#1", "--from", "convert", "--yes")

        assert "redo#1: a new run of revision 1 runs convert, and reuses extract, factor." in done.stderr
        for day, new in zip(("2027-01-01", "2027-01-02"), done.stdout.split(), strict=True):
            again = client.wait(f"{new}.convert", 60).result
            first = client.task(f"{new.removesuffix('-2')}.convert").result
            assert again
            assert first
            assert again.output == first.output
            assert again.output.startswith(f"{day} 7 1.5\n")
            assert " 3000000 " in again.output
        waited = site.dts("retry", "redo#3", "--from", "convert", "--wait", "--json")
        assert (waited.returncode, "reused from redo#1" in waited.stdout) == (0, True), waited.stderr
