"""A job can have a title in any language."""

import pytest

from common.domain.errors import InvalidJob
from stage5_ops.automation.jobs.cli.views import job_details, job_row
from stage5_ops.automation.jobs.model import Job
from tests.stage4.api.conftest import ApiClient
from tests.stage5.automation.jobs.conftest import REPORT, put

pytestmark = pytest.mark.long

TITLE = "每日对账\u3000DB 👩\u200d💻"


def test_a_title_is_found_shown_and_can_be_sent_back(api: ApiClient) -> None:
    assert "title" not in put(api, "other", REPORT | {"title": " "})
    put(api, "report", REPORT | {"title": f" {TITLE}\n"})
    (listed,) = api("GET", "/api/v1/jobs?search=db").json["jobs"]
    assert job_row(listed, 0)[-1] == f"{TITLE}: Sales of one day"
    job = api("GET", "/api/v1/jobs/report").json
    assert ("title", TITLE) in job_details(job, 0)
    assert put(api, "report", job)["revision"] == 1


def test_a_job_without_a_title_has_the_digest_of_earlier_versions() -> None:
    assert Job.of({"task": {"content": "true"}}).digest() == "39aaa1d8b24e502e1cb5c0c2"


@pytest.mark.parametrize("title", ["a\nb", "\x1b[31m", "a\u202eb", "\u200b", "x" * 101])
def test_a_title_is_one_short_printable_line(title: str) -> None:
    with pytest.raises(InvalidJob, match="title"):
        Job.of(REPORT | {"title": title})
