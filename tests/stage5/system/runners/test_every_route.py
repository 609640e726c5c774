"""Tries every route of the API and every page of the console with every role, on own and foreign objects.

The routes come from the running application. roles.txt says who may use each, apart from the code that decides it.
"""

import io
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from stage5_ops.console.security import FORM
from stage5_ops.system.runners.rules import PAGES, ROUTES
from tests.stage5.console.conftest import ORIGIN
from tests.stage5.system.runners.endpoints import LIVE, Endpoint, endpoints
from tests.stage5.system.runners.world import MARK, Seen, Visitor, World

MAY = {
    "": {"anyone"},
    "runner": {"anyone", "runner"},
    "viewer": {"anyone", "viewer"},
    "operator": {"anyone", "viewer", "operator"},
    "admin": {"anyone", "viewer", "operator", "admin"},
}
OTHER_CALLERS = [caller for caller in MAY if caller != "runner"]


def roles() -> dict[str, set[str]]:
    lines = [line.split() for line in Path(__file__).with_name("roles.txt").read_text().splitlines()]
    return {f"{words[0]} {words[1]}": set(words[2:]) for words in lines if words and words[0] != "#"}


def requests(world: World, objects: int | None) -> Iterator[tuple[Endpoint, str, str]]:
    """Yield each endpoint with each path to try, and the id in that path. `objects` limits the existing objects."""
    for endpoint in endpoints(world):
        existing = [*endpoint.paths(world.foreign), *endpoint.paths(world.own)][:objects]
        for path, object_id in {*existing, (endpoint.path_of("none"), "none")}:
            yield endpoint, path, object_id


def outcome(endpoint: Endpoint, seen: Seen) -> str:
    # A hook asks for a signature, not for a token.
    needs_token = seen.status == 401 and "BAD_SIGNATURE" not in seen.text
    if needs_token or (endpoint.is_page and seen.text.startswith("/login?")):
        return "log in"
    return {403: "refused", 500: "bug"}.get(seen.status, "admitted")


def test_every_route_and_page_has_a_rule(world: World) -> None:
    known, listed = {str(one) for one in endpoints(world)}, roles()
    assert known - listed.keys() == set(), "add them to tests/stage5/system/runners/roles.txt"
    assert listed.keys() - known == set(), "remove them from tests/stage5/system/runners/roles.txt"
    for_runners = {re.sub(r"\{(\w+)\}", r"<\1>", one.replace("{path}", "<path:path>")) for one in ROUTES | PAGES}
    assert for_runners == {name for name, who in listed.items() if "runner" in who}


@pytest.mark.timeout(600)
@pytest.mark.parametrize(
    ("caller", "objects"),
    [
        ("runner", None),
        # Only for a runner does it matter whose object it is.
        *(pytest.param(caller, 1, marks=pytest.mark.long) for caller in OTHER_CALLERS),
        *(pytest.param(caller, None, marks=pytest.mark.long) for caller in OTHER_CALLERS),
    ],
)
def test_each_caller_is_admitted_where_its_role_is_listed_and_nowhere_else(
    world: World, caller: str, objects: int | None, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("stage5_ops.automation.webhooks.routes.REFUSAL_TAKES", 0.0)
    visitor, listed, wrong = Visitor(world, caller), roles(), []
    for endpoint, path, object_id in requests(world, objects):
        if str(endpoint) == "POST /login":
            continue
        seen = endpoint.ask(visitor, path)
        expected = "admitted" if listed[str(endpoint)] & MAY[caller] else "refused" if caller else "log in"
        if outcome(endpoint, seen) != expected:
            wrong.append(f"{endpoint.method} {path}: {seen.status}, but expected: {expected}")
        # An answer may repeat what was asked.
        elif caller in ("", "runner") and (leak := re.search(f"{MARK}.{{0,200}}", seen.text.replace(object_id, ""))):
            wrong.append(f"{endpoint.method} {path} shows: {leak[0]}")
    assert wrong == []


def test_a_foreign_object_looks_like_none_and_is_not_changed(world: World, runner: Visitor) -> None:
    def shown(endpoint: Endpoint, object_id: str) -> tuple[int, str]:
        seen = endpoint.ask(runner, endpoint.path_of(object_id))
        return seen.status, re.sub(r"urn:dts:request:[\w-]+", "", seen.text.replace(object_id, "ID"))

    before, listed = world.dump(), roles()
    for endpoint in endpoints(world):
        if "runner" in listed[str(endpoint)] and (foreign := endpoint.paths(world.foreign)):
            missing = shown(endpoint, "no-such-thing")
            assert missing[0] == 404, endpoint
            for path, object_id in foreign:
                assert shown(endpoint, object_id) == missing, path
    assert world.dump() == before


@pytest.mark.long
def test_a_runner_reads_all_its_own_objects_and_finds_no_dead_link(world: World, runner: Visitor) -> None:
    listed, links, forms = roles(), set(), set()
    for endpoint in endpoints(world):
        if "<day>" in endpoint.path:
            # The days of these jobs don't count; test_table_of_days.py reads a day as a runner.
            continue
        # These runs have no files; tests/stage5/history/artifacts downloads them as a runner.
        if endpoint.method == "GET" and "runner" in listed[str(endpoint)] and "<path:" not in endpoint.path:
            for path, _ in endpoint.paths(world.own) if "<" in endpoint.path else [(endpoint.path, "")]:
                seen = endpoint.ask(runner, path)
                assert seen.status == (303 if endpoint.path == "/jobs/<job_id>/runs/<number>" else 200), path
                links |= set(re.findall(r'href="(/[^"#]*)', seen.text))
                forms |= set(re.findall(r'method="post" action="([^"]+)"', seen.text))
    assert {f"/tasks/{world.own['task'][0]}", "/jobs/report"} <= links
    assert [one for one in links if runner.page(one.replace("&amp;", "&")).status >= 400] == []
    assert f"/workflows/{world.own['workflow'][0]}/cancel" in forms
    assert [one for one in forms - {"/logout"} if runner.page(one, "POST").status in (403, 404)] == []


def test_open_pages_of_others_are_not_shared_with_a_runner(world: World, runner: Visitor) -> None:
    others = [Visitor(world, "zebra-runner"), Visitor(world, "viewer")]
    foreign = [f"/{kind}s/{world.foreign[kind][0]}" for kind in ("job", "task", "workflow")]
    for path in ("/", "/jobs", *foreign):
        assert all(MARK in other.page(path, **LIVE).text for other in others), path
        seen = runner.page(path, **LIVE)
        assert (seen.status, MARK in seen.text.replace("zebra-job", "" if path in foreign else MARK)) == (
            404 if path in foreign else 200,
            False,
        )


def test_a_viewer_sees_what_is_hidden_from_the_runner(world: World) -> None:
    """Otherwise the search for the mark would prove nothing."""
    viewer = Visitor(world, "viewer")
    paths = [f"/api/v1/tasks/{one}{part}" for one in world.own["task"] for part in ("", "/explain")]
    shown = set(re.findall(rf"{MARK}-(\w+)", "".join(viewer.call(path).text for path in paths)))
    assert shown >= {"command", "env", "directory", "label", "limit", "secret", "agent", "reason", "step"}


# Werkzeug does not close the file of an upload that it has cut off.
@pytest.mark.filterwarnings("ignore::ResourceWarning")
@pytest.mark.parametrize("chunked", [False, True])
def test_nothing_reads_a_large_body_from_a_caller_without_a_token(world: World, chunked: bool) -> None:
    largest = {"POST /api/v1/hooks/<jobId>": 1_048_576}
    client, too_much = world.app.test_client(), []
    part = b'--b\r\nContent-Disposition: form-data; name="a"; filename="a"\r\n\r\n' + b"x" * 2_000_000 + b"\r\n--b--"
    for one in endpoints(world):
        if one.method == "POST" or "anyone" in roles()[str(one)]:
            body, kind = io.BytesIO(part), "multipart/form-data; boundary=b" if one.is_page else "application/json"
            length = {"CONTENT_LENGTH": "", "HTTP_TRANSFER_ENCODING": "chunked", "wsgi.input_terminated": True}
            request = {"input_stream": body, "content_type": kind, "environ_overrides": length if chunked else {}}
            answer = client.open(one.path_of("report"), method=one.method, headers={"Origin": ORIGIN}, **request)
            if answer.status_code == 500 or body.tell() > 1 + largest.get(str(one), FORM if one.is_page else 16_384):
                too_much.append(str(one))
    assert too_much == []
