"""The field `http` before it runs: errors, warnings, and what readers see of it."""

import re
from typing import Any

import pytest
from redis import Redis

from common.domain.errors import InvalidJob, InvalidTask, InvalidWorkflow
from common.domain.task import Submission
from common.features.admission.admit import admit
from common.features.admission.checks import mistakes_of_task
from common.features.admission.http_numbers import changed_numbers
from common.features.admission.refusal import refused
from common.features.admission.variables import When
from common.features.notifications.urls import hide_urls
from common.features.schedules.summary import command_of
from common.features.upgrades.agents import fields_lacking
from common.features.upgrades.versions import FEATURES
from common.features.workflows.workflow import Workflow
from common.service.diff import changed_fields
from common.store.tasks import TaskStore
from common.text.syntax.yaml_reader import parse_yaml
from stage5_ops.automation.jobs.console.draft import Draft
from stage5_ops.automation.jobs.mistakes import mistakes_in
from stage5_ops.console.catalogue import load_catalogue
from tests.stage5.automation.advice.following import messages_for, read

pytestmark = pytest.mark.long

URL = "url: 'https://billing/settle'"
FORM = "content-type: application/x-www-form-urlencoded"
DAY = "params: {day: {type: date, default: today}}\n"


def job(call: str = URL, beside: str = "") -> str:
    return f"{DAY}task: {{http: {{{call}}}, {beside}}}"


def step(json: str, beside: str = "") -> str:
    call = f"http: {{{URL}, json: {json}}}"
    return f"{DAY}workflow: {{tasks: {{a: {{content: date, returns: json}}, b: {{{call}, {beside}}}}}}}"


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (job(beside="content: date"), "give one of them"),
        (job(beside="type: HTTP"), "task.type: a task with `http`"),
        (job(beside="args: [a]"), "task.args: a task with `http`"),
        (job(beside="kwargs: {..: 1}"), "can't be the name"),
        (job(f"{URL}, timeout: 5"), "task.http.timeout: is unknown"),
        (job(f"{URL}, expect: 200"), "task.http.expect: must be an object"),
        (job(f"{URL}, expect: {{code: 200}}"), "`expect: {json: {code: 200}}`"),
        (job(f"{URL}, expect: {{status: 2xx}}"), "must be one number"),
        (job(f"{URL}, headers: {{X-Day: {{from: day}}}}"), "write `$PARAM_DAY`"),
        (job(f"{URL}, body: {{a: 1}}"), "use `json`"),
        (f"params: {{shops: {{type: list}}}}\ntask: {{http: {{{URL}, json: $PARAM_SHOPS}}}}", "`{from: shops}`"),
        (job() + "\nschedule: {cron: 0 0 9 1-7 * MON}", "but cron either"),
        (job(f"{URL}, expect: {{status: 204, json: 1}}"), "has no body"),
        (job(f"{URL}, method: HEAD, expect: {{text: ok}}"), "has no body"),
        (job(f"{URL}, expect: {{text: ' '}}"), "task.http.expect.text: is empty"),
        (job(f'{URL}, headers: {{{FORM}}}, body: "a=1&\\nb=2"'), "in one line"),
        (job(f"{URL}, json: 1, body: a"), "give one of them"),
        (job(f"{URL}, method: get, json: 1"), "GET sends no body"),
        (job(f"{URL}, headers: {{A: a, a: b}}"), "twice"),
        (job(f"{URL}, headers: {{Dts-Task-Id: a}}"), "dts sets"),
        (job(f'{URL}, headers: {{A: "a\\nB: b"}}'), "one line"),
        (job(f"{URL}, json: [{{from: dya}}]"), "task.http.json.0: there is no parameter 'dya'"),
        (job("url: billing/settle"), "must be a URL"),
        (job("url: 'file:///tmp/a'"), "must be a URL"),
        (job("url: 'https://ann:pw@billing'"), "a user or a password"),
        (f"every: 1h\ntask: {{http: {{{URL}, json: {{from: day}}}}}}", "no parameter"),
        (f"task:\n  http:\n    {URL}\n    json:\n      day: #{{day}}", "as a comment"),
        (step("{from: item}"), "no parameter"),
        (step("{x: {task: a}}"), "directly in `params`"),
        (step("{from: item, at: /id}", "forEach: [1]"), "plain data"),
        (job(f"{URL}, json: {{day: {{day}}}}"), "has no value"),
        (job(f"{URL}, json: '[1]'"), "remove the quotes"),
        (job(f"{URL}, body: <a/>"), "Content-Type"),
        (job(f"{URL}, headers: {{Authorization: $KEY}}"), "add that variable to `secrets` or `env`"),
        (job(f"{URL}, headers: {{Authorization: $KEY}}", "secretFiles: {KEY: a}"), "path of a file"),
        (job(f"{URL}, json: $TASK_SHARD"), "with `shards`"),
    ],
)
def test_a_mistake_gets_one_message(text: str, message: str) -> None:
    (found,) = messages_for(text)
    assert message in found


@pytest.mark.parametrize(
    "written",
    ["${day}", "$day", "$DAY", "{{ day }}", "#{day}", "{day}", ":day", "%DAY%", "${{ inputs.day }}", "$PARAM_DYA"],
)
def test_other_spellings_of_a_variable_are_reported(written: str) -> None:
    for call in (f"url: 'http://a/{written}'", f"{URL}, json: {{a: ['/{written}']}}"):
        assert messages_for(job(call)) == [f"{written} is sent as plain text; write `${{PARAM_DAY}}`"]


@pytest.mark.parametrize(
    "text",
    [
        job("url: $URL, headers: {Authorization: Bearer $KEY, X-Version: 2}", "secrets: {URL: a, KEY: b}"),
        job("url: 'http://a:8080/%E4%B8%AD?$filter=a&day=$PARAM_DAY&id=${TASK_ID}'", "env: {A: {from: day}}"),
        job(f"{URL}, json: {{query: 'query($id: ID) {{shop{{id}}}}', price: $5, since: {{from: 2027-01-01}}}}"),
        job(f'{URL}, headers: {{{FORM}}}, body: "a=1&b=2\\n", expect: {{text: 0}}'),
        job(f"{URL}, json: {{query: 'query($day: Date) {{sales(on: $day) {{day}}}}', variables: {{day: $PARAM_DAY}}}}"),
        job(f"{URL}, json: [$Ref, $TEXT, $PARAM_DAY]", "env: {TEXT: 'Hi {{ name }}, {{ day }} is in $HOME'}"),
        step("[{from: a}, {from: item}, {from: day}]", "forEach: [1], params: {a: {task: a}}"),
        f"task:\n  http:\n    {URL}\n    json:\n      content: “好”",
    ],
)
def test_a_right_call_gets_no_message_and_is_read_back_unchanged(text: str) -> None:
    assert messages_for(text) == []
    definition = read(text)
    assert definition.of(definition.document()).document() == definition.document()


@pytest.mark.parametrize("number", ["+4912345", "1.10", "01.5", "1.", "0.12345678901234567890"])
def test_a_number_that_loses_characters_is_refused(number: str) -> None:
    for text in (step(f"{{a: [{number}]}}"), job(f"{URL}, expect: {{json: {{a: {number}}}}}")):
        with pytest.raises(InvalidJob, match=re.escape(f'write `"{number}"`')):
            Draft(f"jobId: one\n{text}").parse(load_catalogue("en"))


@pytest.mark.parametrize("key", ["amount", "price", "version"])
def test_the_name_of_a_key_makes_no_difference_to_the_message(key: str) -> None:
    (values,) = parse_yaml(job(f"{URL}, json: {{{key}: 10.50}}"))
    (warning,) = changed_numbers(values)
    assert 'write `"10.50"` if it is a text, or `10.5` if it is a number' in str(warning)


def test_texts_and_plain_numbers_are_not_reported() -> None:
    json = "{amount: 10.5, a: [-1, 1.0, 0.00001, 1.5e3, 007, '1.10', True, ~]}"
    (values,) = parse_yaml(job(f"{URL}, headers: {{X-Version: 1.10}}, json: {json}"))
    assert list(changed_numbers(values)) == []


@pytest.mark.parametrize(
    ("call", "is_refused"),
    [
        ("url: 'http://a/$PARAM_REGION'", True),
        (f"{URL}, json: ['{{{{ ds }}}}']", True),
        (f"{URL}, json: {{query: 'sales of {{day}}'}}", True),
        ("url: 'http://a/#b'", True),
        ("url: 'http://a/$REGION'", False),
    ],
)
def test_only_what_dts_cannot_know_stays_a_warning(call: str, is_refused: bool) -> None:
    (finding,) = mistakes_in(read(job(call)))
    assert bool(refused([finding])) == is_refused


def test_an_agent_that_converts_downloads_gets_no_call() -> None:
    assert "http" in fields_lacking({"fields": "http,http:expect.text"})
    assert "http" not in fields_lacking({"fields": "http,http:strict"})


def test_only_jobs_and_steps_have_parameters() -> None:
    call = {"url": "http://a", "json": {"from": "day"}}
    with pytest.raises(InvalidTask, match=r"http\.json: there is no parameter"):
        Submission.of(http=call)
    with pytest.raises(InvalidWorkflow, match=r"tasks\.a\.http\.json: there is no parameter"):
        Workflow.of({"tasks": {"a": {"http": call}}})


def test_a_child_may_use_the_secrets_that_it_inherits() -> None:
    task = Submission.of(http={"url": "$BILLING_URL"})
    assert [len(list(mistakes_of_task(task, around=around))) for around in ([], [When.CHILD])] == [1, 0]


def test_earlier_stages_refuse_a_call(redis: Redis) -> None:
    store = TaskStore(redis)
    store.announce("scheduler of stage 4", FEATURES, 600)
    with pytest.raises(InvalidTask, match="`http` needs stage 5"):
        admit(store, Submission.of(http={"url": "http://a"}))


def test_the_empty_parts_of_a_generated_client_do_not_change_a_request() -> None:
    full = '{"content":null,"http":{"json":null,"headers":{},"expect":{"status":null},"url":"http://a"}}'
    assert Submission.parse(full).digest() == Submission.of(http={"url": "http://a"}).digest()
    assert Submission.parse(full).digest() != Submission.of(http={"url": "http://b"}).digest()


def test_lists_viewers_and_diffs_show_a_call() -> None:
    before = read(job()).document()
    json = "{notify: 'https://shop/done', note: null, password: abc}"
    after: Any = read(job(f"{URL}, headers: {{X-Api-Key: abc}}, json: {json}")).document()

    assert command_of(after) == "POST https://billing/settle"
    assert hide_urls(after) == after
    assert [change["new"] for change in changed_fields(before, after)] == ["***", "https://shop/done", "null", "***"]
