"""`dts apply` refuses scripts that were copied from Rundeck word for word."""

import pytest

from tests.stage5.automation.apply.test_mistakes import warnings

pytestmark = pytest.mark.long

JOB = "jobId: a\nparams: {hosts: {type: list}, hosts_text: {}}\ntask:\n  content: |\n    "


@pytest.mark.parametrize(
    ("script", "advice"),
    [
        ("drain @node.name@", "$DTS_AGENT"),
        ('rm -r "/srv/builds/${RD_JOB_EXECID}"', "$TASK_ID"),
        ("for host in $PARAM_HOSTS; do drain $host; done", "{from: hosts}"),
        ("drain ${PARAM_HOSTS//,/ }", "{from: hosts}"),
        ("echo $PARAM_HOSTS | tr ',' ' '", "{from: hosts}"),
        ('IFS=, read -ra all <<< "$PARAM_HOSTS"', "{from: hosts}"),
    ],
)
def test_the_warning_names_the_right_spelling(script: str, advice: str) -> None:
    assert sum(advice in warning for warning in warnings(JOB + script)) == 1


@pytest.mark.parametrize(
    "script",
    [
        "ssh root@node.example.com true",
        "RD_NODE_NAME=$DTS_AGENT; drain $RD_NODE_NAME",
        "drain ${RD_NODE_NAME:-$DTS_AGENT}",
        "for host in $PARAM_HOSTS_TEXT; do drain $host; done",
        "for host in $(echo $PARAM_HOSTS | jq -r '.[]'); do drain $host; done",
    ],
)
def test_a_converted_script_gets_no_warning(script: str) -> None:
    assert warnings(JOB + script) == []
