"""With `pipefail`, a pipe into `grep -q` can make a condition false despite a match."""

import pytest

from common.domain.task import TaskSpec
from common.features.admission.checks import mistakes_of_task


def is_refused(content: str) -> bool:
    return any("despite a match" in mistake.message for mistake in mistakes_of_task(TaskSpec(content=content)))


@pytest.mark.parametrize(
    "content",
    [
        "if dpkg -l | grep -q nginx; then echo yes; fi",
        "date\nif ! docker ps | grep -Eq 'web|db'\nthen echo no\nfi",
        "if test -e a && zcat a |\n  grep -i --quiet error; then exit 1; fi",
        "until ss -ltn | grep :80 -q; do sleep 1; done",
        "crontab -l | grep -qF backup || ./add-backup",
        "if seq 1000000 | grep -m1 5; then date; fi",
        "mount | grep -q /mnt && cp a /mnt",
        "if echo a | xargs cat | grep -q b; then date; fi",
        "if ps ax \\\n  | grep -q nginx; then date; fi",
    ],
)
def test_a_branch_that_depends_on_it_is_refused(content: str) -> None:
    assert is_refused(content)


@pytest.mark.parametrize(
    "content",
    [
        "if dpkg -l | grep nginx > /dev/null; then echo yes; fi",
        "if grep -q nginx packages.txt; then echo yes; fi",
        "if test -e a || grep -q nginx a; then echo yes; fi",
        'if echo "$PARAM_HOST" | grep -q prod; then echo yes; fi',
        "curl -s localhost | grep -q ok",
        "curl -s localhost | grep -q ok || exit 3",
        "if test -e a; then curl -s localhost | grep -q ok; fi",
        "if ls | grep my-query; then date; fi",
        "set +o pipefail; if dpkg -l | grep -q nginx; then echo yes; fi",
        "ssh db 'mount | grep -q /mnt && date'",
        "#!/bin/sh\nif dpkg -l | grep -q nginx; then echo yes; fi",
        "if redis-cli ping | grep -q PONG; then date; fi  # dts: ignore[pipe]",
    ],
)
def test_other_uses_are_accepted(content: str) -> None:
    assert not is_refused(content)
