"""A job is refused if whoever starts it can choose the host that gets its secret."""

import pytest

from tests.stage5.automation.advice.following import messages_for

HEADER = "headers: {Authorization: Bearer $KEY}"
HOST = "url: 'http://$PARAM_HOST/settle'"


def job(call: str, parameter: str = "{}", beside: str = "") -> str:
    return f"params: {{host: {parameter}}}\ntask: {{http: {{{call}}}, secrets: {{KEY: key}}, {beside}}}"


def step(url: str, beside: str, parameter: str = "{}") -> str:
    task = f"{{http: {{url: '{url}', {HEADER}}}, secrets: {{KEY: key}}, {beside}}}"
    return f"params: {{host: {parameter}}}\nworkflow: {{tasks: {{call: {task}}}}}"


def test_a_free_host_with_a_secret_is_refused() -> None:
    (error,) = messages_for(job(f"{HOST}, {HEADER}"))
    assert "the parameter host chooses who gets the secret key" in error
    assert messages_for(job(f"{HOST}, {HEADER}", "{choices: [eu.example, us.example]}")) == []
    assert messages_for(job(f"{HOST}, {HEADER}", "{pattern: '(eu|us)[.]example'}")) == []


@pytest.mark.long
@pytest.mark.parametrize(
    "text",
    [
        job(f"{HOST}, json: {{token: $KEY}}"),
        job(f"{HOST}, body: $KEY, headers: {{Content-Type: text/plain}}"),
        job("url: 'https://${PARAM_HOST}/settle?token=$KEY'"),
        job(f"url: $PARAM_HOST, {HEADER}"),
        job(f"url: 'https://billing$PARAM_HOST', {HEADER}"),
        job(f"url: 'https://billing:$PARAM_HOST/settle', {HEADER}", "{type: integer}"),
        job(f"url: 'https://$TO/settle', {HEADER}", beside="env: {TO: {from: host}}"),
        job(f"url: $BASE$PARAM_HOST, {HEADER}", beside="env: {BASE: 'https://'}"),
        job(f"url: 'http://billing/settle', {HEADER}", beside="env: {HTTP_PROXY: {from: host}}"),
        step("https://$PARAM_HOST/settle", ""),
        step("https://$PARAM_TO/settle", "params: {to: {from: host}}"),
        step("https://$PARAM_ITEM/settle", "forEach: {from: host}", "{type: list}"),
        step("https://$PARAM_TO/settle", "forEach: {from: host}, params: {to: {from: item}}", "{type: list}"),
    ],
)
def test_other_ways_to_choose_the_host_are_refused_too(text: str) -> None:
    (error,) = messages_for(text)
    assert "the parameter host chooses who gets the secret key" in error


@pytest.mark.parametrize(
    ("text", "place"),
    [
        (job(f"{HOST}, headers: {{Authorization: Bearer hunter2}}"), "http.headers.Authorization"),
        (job(f"{HOST}, headers: {{Authorization: Bearer $BILLING}}", beside="env: {BILLING: hunter2}"), "env.BILLING"),
        (job(f"{HOST}, json: {{login: $API_TOKEN}}", beside="env: {API_TOKEN: hunter2}"), "env.API_TOKEN"),
        (job("url: 'http://$PARAM_HOST/a?token=hunter2'"), "http.url"),
    ],
)
def test_a_password_in_the_definition_counts_as_a_secret(text: str, place: str) -> None:
    (error,) = messages_for(text)
    assert f"the parameter host chooses who gets the secret {place}," in error
    assert "hunter2" not in error


@pytest.mark.long
@pytest.mark.parametrize(
    "text",
    [
        job(HOST),
        job(f"{HOST}, headers: {{Authorization: Bearer $PARAM_HOST}}"),
        job(f"{HOST}, headers: {{Authorization: Bearer $OWN}}", beside="env: {OWN: {from: host}}"),
        job(f"{HOST}, headers: {{X-Region: $REGION}}", beside="env: {REGION: eu, API_TOKEN: hunter2}"),
        job(f"url: 'https://billing/$PARAM_HOST', {HEADER}"),
        job(f"url: 'https://billing?next=http://$PARAM_HOST', {HEADER}"),
        job("url: $KEY/$PARAM_HOST"),
        job(f"{HOST}, {HEADER}", "{type: agent}"),
        job(f"url: 'https://billing:$PARAM_HOST/settle', {HEADER}", "{type: integer, min: 8001, max: 8004}"),
        job(f"url: $BASE$PARAM_HOST, {HEADER}", beside="env: {BASE: 'https://billing/'}"),
        job(f"url: 'https://billing/settle', {HEADER}", beside="env: {HTTP_PROXY: {from: host}}"),
        step("https://$PARAM_HOST/settle", "params: {host: billing}"),
        step("https://$PARAM_ITEM/settle", "forEach: [eu, us]"),
        step("https://$PARAM_ITEM/settle", "forEach: {from: host}", "{type: list, choices: [eu, us]}"),
    ],
)
def test_a_host_that_the_job_limits_is_accepted(text: str) -> None:
    assert messages_for(text) == []
