"""A team searches, downloads and traces its own jobs, and no others."""

from stage5_ops.automation.jobs.console.listing import StoreJobListing
from tests.stage5.projects import member
from tests.stage5.system.confinement.conftest import Teams
from tests.stage5.system.runners.world import MARK


def test_a_team_finds_its_own_jobs(teams: Teams) -> None:
    ann = teams.visitor("ann")
    for seen in (
        ann.page("/jobs?search=-hook"),
        ann.call("/api/v1/jobs?containing=-hook"),
        ann.page("/secrets/billing-thing"),
    ):
        assert "/jobs/billing-thing" in seen.text or '"jobId":"billing-thing"' in seen.text
        assert MARK not in seen.text
    assert "billing-release" not in ann.page("/secrets/billing-thing").text
    ann.page("/secrets", "POST", {"name": "billing-thing", "editing": "1", "jobs": "billing-other"})
    assert "may not use it" in ann.page("/secrets/billing-thing").text

    both = StoreJobListing.on(member(teams.service, billing="operator", **{MARK: "viewer"}))
    assert MARK in str(both.job_list(50, search="-command", urls_of=["billing"]))
    assert MARK not in str(both.job_list(50, search="-hook", urls_of=["billing"]))

    assert ann.page("/jobs/download", "POST", {"schedule": f"{MARK}-thing"}).status == 303
    text = ann.page("/jobs/download", "POST", {"schedule": "billing-thing"}).text
    for note in ("the projects billing.", "the calendars billing-thing.", "the secrets billing-thing."):
        assert note in text
    assert "the files of billing-release." in ann.page("/jobs/download", "POST", {"schedule": "billing-release"}).text


def test_a_team_reads_only_its_part_of_a_pause_in_the_audit_log(teams: Teams) -> None:
    root = teams.visitor("root")
    jobs = {"jobs": ["billing-thing", f"{MARK}-thing"]}
    root.call("/api/v1/pauses", "POST", jobs | {"reason": "upgrade"})
    root.call("/api/v1/pauses/resume", "POST", jobs)
    assert "Set a pause for 2 jobs" in root.page("/audit").text
    page = teams.visitor("ann").page("/audit").text
    assert MARK not in page
    assert "Ended a pause of the job <a" in page
