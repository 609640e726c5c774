"""On a real server, a mistake never runs, and similar input that is right does its work."""

import json
from pathlib import Path
from typing import Any

import pytest

from common.domain.errors import Rejected
from dts_tools.lab.until import until
from tests.stage5.agents.joined.servers import Site

pytestmark = pytest.mark.long

PARAMS = {"day": {"default": "monday"}, "dry_run": {"type": "boolean", "default": False}}
WRITE = 'echo ran >> "$LEDGER"'
LIST = ["sh", "-c", 'echo "$@" >> "$LEDGER"', "sh"]


def task(content: object = WRITE, **fields: Any) -> dict[str, Any]:
    return {"task": {"content": content, **fields}}


def steps(**after_clean_up: Any) -> dict[str, Any]:
    clean_up = {"content": "true", "needs": ["work"], "when": "always"}
    return {"workflow": {"tasks": {"work": {"content": "true"}, "tidy": clean_up, "ship": after_clean_up}}}


def scheduled(**times: Any) -> dict[str, Any]:
    return task() | {"schedule": {"from": "2090-01-01T00:00:00Z", **times}}


def with_ledger(job: dict[str, Any], ledger: Path) -> dict[str, Any]:
    return dict(json.loads(json.dumps({"params": PARAMS} | job).replace("$LEDGER", str(ledger))))


MISTAKES = [
    (task('echo /data/$PARAM_DYA >> "$LEDGER"'), "did you mean PARAM_DAY?"),
    (task('echo /data/${PARAM_day} >> "$LEDGER"'), "did you mean PARAM_DAY?"),
    (task('echo /data/$DAY >> "$LEDGER"'), "did you mean PARAM_DAY?"),
    (task('echo {{ params.day }} >> "$LEDGER"'), "passed as plain text"),
    (task('echo ${{ inputs.day }} >> "$LEDGER"'), "passed as plain text"),
    (task("echo '$PARAM_DAY' >> \"$LEDGER\""), "use double quotes"),
    (task(args=["--dry-run"]), "does not use those"),
    (task(["sh", "-c", WRITE, "sh", "--dry-run"]), "does not use those"),
    (task(["sh", "-c", WRITE, "--dry-run"]), "as its own name"),
    (task(["touch", "$LEDGER", "&&", "date"]), "a list runs without a shell"),
    (task(["date", "|", "tee", "$LEDGER"]), "a list runs without a shell"),
    (task(["date", ">", "$LEDGER"]), "a list runs without a shell"),
    (task(f'[ -n "$PARAM_DRY_RUN" ] || {WRITE}'), "treats both alike"),
    (task(f'[ "$PARAM_DRY_RUN" = 1 ] || {WRITE}'), "treats both alike"),
    (task('echo ${PARAM_DRY_RUN:+--dry-run} >> "$LEDGER"'), "treats both alike"),
    (task(env={"OUT": "$HOME/out"}), "stay plain text"),
    (task(env={"OUT": "~/out"}), "stay plain text"),
    (task(env={"PATH": "/opt/bin:$PATH"}), "stay plain text"),
    (steps(content=WRITE, needs=["tidy"]), "whether or not the work before tidy has failed"),
    (steps(content=WRITE, needs=["work"], delay=60), "counts from the submission"),
    (steps(content=WRITE, when="always"), "starts at once"),
    (task(f"if seq 1000000 | grep -q 7; then {WRITE}; fi"), "false despite a match"),
    (task("ls /data/$TASK_SCHEDULED_AT") | {"after": {"job": "other"}}, "has no TASK_SCHEDULED_AT"),
    (task(retryDelay=60), "has no effect without retries"),
    (task(retries=1, retryDelay=60, maxRetryDelay=30), "is cut to"),
    (task(env={"TASK_ID": "mine"}), "dts overwrites this variable"),
    (scheduled(cron="0 18 1-7 * TUE"), "either day field"),
    (scheduled(cron="0 0 13 * FRI"), "either day field"),
    (scheduled(cron="*/45 * * * *"), "For equal intervals"),
    (scheduled(every="1d", timezone="Europe/Berlin"), "it counts in UTC"),
    (scheduled(every="7d", timezone="America/New_York"), "it counts in UTC"),
    (scheduled(every="1d", offset="9h", timezone="Europe/Berlin"), "it counts in UTC"),
]
RIGHT_USES = [
    (task("echo '{{ x }}' '{{.Id}}' >> \"$LEDGER\""), "{{ x }} {{.Id}}"),
    (task('echo ${PARAM_X:-default} $PARAM_DAY >> "$LEDGER"'), "default monday"),
    (task('echo "{{day}}" | sed "s/{{day}}/$PARAM_DAY/" >> "$LEDGER"'), "monday"),
    (task('# dts: ignore[plain-text]\necho "{{ params.day }}" >> "$LEDGER"'), "{{ params.day }}"),
    (task(f'[ "$PARAM_DRY_RUN" = 1 ] || [ "$PARAM_DRY_RUN" = true ] || {WRITE}'), "ran"),
    (task('echo ${TASK_SCHEDULED_AT:-now} >> "$LEDGER"'), "now"),
    (task(LIST, args=["prices in $USD"]), "prices in $USD"),
    (task(f"if seq 1000000 | grep 7 > /dev/null; then {WRITE}; fi"), "ran"),
    (task('echo $(( $(echo day | wc -c) + 1 )) >> "$LEDGER"'), "5"),
    (task(retries=0, retryDelay=60), "ran"),
    (steps(content=WRITE, needs=["work", "tidy"]), "ran"),
    (scheduled(cron=["0 0 13 * *", "0 0 * * FRI"]), "ran"),
    (scheduled(every="1d"), "ran"),
]


def test_a_job_with_a_mistake_is_not_stored_and_never_runs(site: Site, tmp_path: Path) -> None:
    ledger = tmp_path / "ledger"
    with site.client() as client:
        client.put_job("other", task={"content": "true"})
        for job, message in MISTAKES:
            with pytest.raises(Rejected) as refusal:
                client.put_job("mistaken", **with_ledger(job, ledger))
            assert message in str(refusal.value)
    assert site.request("POST", "/api/v1/jobs/mistaken/runs", {}).status == 404
    assert not ledger.exists()


def test_similar_jobs_that_are_right_do_their_work(site: Site, tmp_path: Path) -> None:
    ledgers = [tmp_path / str(number) for number in range(len(RIGHT_USES))]
    with site.client() as client:
        runs = []
        for (job, _), ledger in zip(RIGHT_USES, ledgers, strict=True):
            client.put_job(f"right-{ledger.name}", **with_ledger(job, ledger))
            runs.append(client.run_job(f"right-{ledger.name}"))
        for run in runs:
            client.wait_for_run(run, 120)
    assert [ledger.read_text().strip() for ledger in ledgers] == [written for _, written in RIGHT_USES]


def test_only_a_schedule_starts_a_command_that_needs_its_time(site: Site, tmp_path: Path) -> None:
    ledger = tmp_path / "ledger"
    job = scheduled(cron="@yearly") | task('echo "/data/$TASK_SCHEDULED_AT" >> "$LEDGER"')
    with site.client() as client:
        client.put_job("timed", **with_ledger(job, ledger))
        with pytest.raises(Rejected, match="dts schedule run"):
            client.run_job("timed")
        client.run_schedule("timed")
    until(lambda: ledger.exists() and ledger.read_text(), within=120)
    (line,) = ledger.read_text().split()
    assert line.startswith("/data/20")


def test_apply_names_the_line_of_a_number_that_a_call_would_change(site: Site, tmp_path: Path) -> None:
    file = tmp_path / "sms.yaml"
    file.write_text("jobId: sms\ntask:\n  http:\n    url: https://example.com/\n    json: {phone: +4912345}\n")
    done = site.dts("apply", "--source=refusals", file)
    assert "sms.yaml:5: job sms: task.http.json.phone" in done.stderr
    assert site.request("GET", "/api/v1/jobs/sms").status == 404
