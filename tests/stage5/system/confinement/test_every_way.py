"""Billing's admin calls every operation, route, page and stream with the real ids of another team.

The calls come from the declarations and from the running application, so a new one is tried without being listed.
"""

import re
from collections.abc import Iterator
from inspect import Parameter
from itertools import product
from typing import Any

import pytest

from common.domain.errors import NeedsAdmin, Rejected
from common.domain.query import Query
from common.domain.status import Status
from common.domain.task import Submission
from common.features.audit.entry import AuditQuery
from common.features.operations.declarations import From, Operation
from common.features.schedules.schedule import Schedule
from common.features.workflows.workflow import Workflow
from common.service.store_service import all_operations
from stage5_ops.access.secrets.models import SecretChange
from stage5_ops.automation.jobs.model import Job
from tests.stage5.projects import member
from tests.stage5.system.confinement.conftest import YEARLY, Teams
from tests.stage5.system.runners.endpoints import LIVE, Endpoint, endpoints
from tests.stage5.system.runners.test_every_route import MAY, roles
from tests.stage5.system.runners.world import MARK, Seen, Visitor

TASK, THING = {"content": "true"}, f"{MARK}-thing"
QUERIES = ("", "?failing=1", "?steps=true", "?status=FAILED", "?grep=output", "?agent=lent", "?job=*", "?limit=1")


def in_every_world() -> pytest.MarkDecorator:
    """Repeat a test with archived runs, and with `default` as the other team. These repeats are long."""
    repeats = [pytest.param(*world, marks=pytest.mark.long) for world in ((MARK, True), ("default", False))]
    return pytest.mark.parametrize(("theirs", "archived"), [(MARK, False), *repeats])


@pytest.fixture(autouse=True)
def _leave_redis(teams: Teams, archived: bool) -> None:
    if archived:
        teams.mover.settle()
        assert teams.redis.zscore("tasks:all", f"{THING}.a") is None


def arguments(ids: dict[str, list[str]]) -> dict[str, list[Any]]:
    """Return the values to try, by the names of the operations' parameters."""
    schedule, step = Schedule.of(YEARLY | {"task": TASK}), {"id": THING, "revision": "1", "source": "git", "rank": 0}
    kinds = ["job", "schedule", "calendar", "project"]
    return {
        **{f"{kind}_id": found for kind, found in ids.items()},
        **{f"{kind}_ids": [found] for kind, found in ids.items()},
        **{name: [THING] for name in ("name", "agent", "machine")},
        **{name: [""] for name in ("cursor", "search")},
        **{name: [1] for name in ("attempt", "page", "number", "count", "after", "days", "packed_size")},
        **{name: [{}] for name in ("params", "headers", "asked")},
        **{name: [True] for name in ("force", "admin")},
        **{name: ["a" * 64] for name in ("digest", "link", "packed_sha256")},
        **{name: ["2099-01-01T00:00:00Z"] for name in ("first", "last", "before")},
        "by": ["api/ann"], "limit": [1, 100], "offset": [0], "position": [0],
        "end": [5], "seconds": [3600], "path": ["report"],
        "failing": [False, True], "text": ["output"], "patterns": [["*"]], "jobs": [["*"]], "role": ["viewer"],
        "data": [b"x"], "url": [f"secret:{THING}"], "urls": [[f"secret:{THING}"]], "apply_id": ["a"],
        "progress": [[0, 1]], "work_id": ["d" + "0" * 16], "kind": kinds, "child_ids": [ids["workflow"]],
        "rights": [{"role": "admin", "jobs": [], "projects": [MARK]}],
        "run_id": [f"{THING}-run", f"{MARK}-steps-run"], "guest": ["billing"], "project": ["billing"],
        "query": [Query(), Query((Status.FAILED,)), Query(agents=("lent",)), Query(jobs=("*",))],
        "fields": [{}, {"notify": "https://example.com/"}, YEARLY | {"calendar": THING}],
        "change": [{"labels": {"a": "b"}}],
        "problem_id": [f"schedule-no-agent:{MARK}-nightly"],
        "schedule": [schedule],
        "times": [["2099-01-01T00:00:00Z"]],
        "schedules": [[(THING, schedule)]],
        "job": [Job.of({"task": TASK})],
        "workflow": [Workflow.of({"tasks": {"a": TASK}})],
        "secret_change": [SecretChange(jobs=["billing-*"])],
        "submissions": [[Submission.of(**TASK, **more)] for more in ({"needs": ids["task"][:1]}, {"project": MARK})],
        "definitions": [[["job", THING, {"task": TASK}]]],
        "steps": [[step | {"kind": kind, "definition": None}] for kind in kinds[:3]],
    }  # fmt: skip


def calls(operation: Operation, ids: dict[str, list[str]]) -> Iterator[tuple[Any, ...]]:
    known = arguments(ids) | ({"query": [AuditQuery()]} if operation.name == "audit_page" else {})
    known |= {"kind": ["task", "workflow"]} if operation.name == "jobs_of_run" else {}
    known |= {"steps": [["a"]]} if operation.name in ("plan_rerun", "rerun") else {}
    known |= {"choices": [[["a"]]]} if operation.name == "rerun_starts" else {}
    if operation.name in ("open_work", "done_by", "close_work", "left_by_cancel"):
        runs = [f"{kind}:{run_id}" for kind in ("task", "workflow") for run_id in ids[kind]]
        known |= {"job": ids["job"], "runs": [runs], "work": [None], "note": ["done"]}
        known |= {"run_ids": [ids["task"] + ids["workflow"]], "all_reasons": [True]}
    if operation.name in ("pauses", "pause_jobs", "resume_jobs", "pause_selection", "pause_with_warnings"):
        known |= {"job": ids["job"], "jobs": [ids["job"]], "reason": ["upgrade"], "pause_id": [""]}
    if operation.name in ("plan_job_backfill", "backfill_job"):
        known |= {"days": ["2026-01-01"], "plan_id": ["a"]}
    if operation.name == "work_to_close":
        known |= {"keys": [[f"{job}/d0" for job in ids["job"]]]}
    if operation.name.startswith("day_"):
        known |= {"job_id": ids["job"], "day": ["2099-01-01"], "cells": [[f"{job}/2099-01-01" for job in ids["job"]]]}
        known |= {"until": [], "zone": []}
    if operation.name.endswith("repair"):
        named = [{f"{kind}Id": run_id} for kind in ("task", "workflow") for run_id in ids[kind]]
        keys = [f"{job}/d0//1/0" for job in ids["job"]]
        known |= {"jobs": [ids["job"]], "runs": [named], "work": [keys], "one_at_a_time": [False], "repair_id": ["a"]}
        known |= {"choices": [[f"{job}/d0" for job in ids["job"]]]}
        known |= {"only": [None, *known["choices"]], "followers": [True]}
    parameters = operation.signature.parameters.values()
    unknown = [one.name for one in parameters if one.default is Parameter.empty and one.name not in known]
    assert not unknown, f"add values for these parameters of {operation.name} to `arguments`"
    defaults = {one.name: [one.default] for one in parameters if one.default is not Parameter.empty}
    return product(*(known.get(one.name, []) + defaults.get(one.name, []) for one in parameters))


def answer(service: Any, operation: Operation, values: tuple[Any, ...]) -> str:
    try:
        return repr(getattr(service, operation.name)(*values))
    except Rejected as error:
        return repr(error)


def leaks(text: str, asked: object) -> set[str]:
    """Return the marked words of an answer. It may repeat what was asked."""
    word = re.compile(rf"{MARK}(?:[.-]?\w)*")
    return set(word.findall(text)) - set(word.findall(str(asked)))


@pytest.mark.timeout(600)
@in_every_world()
def test_no_operation_shows_or_changes_anything_foreign(teams: Teams) -> None:
    before, wrong, telling = teams.of_theirs(), [], set()
    for operation in sorted(all_operations().values(), key=lambda one: one.call.changes):
        ann = member(teams.service, billing="admin")
        if operation.project is From.SERVER:
            with pytest.raises(NeedsAdmin):
                getattr(ann, operation.name)(*[None] * len(operation.signature.parameters))
            continue
        for values in calls(operation, teams.foreign):
            if found := leaks(answer(ann, operation, values), values):
                wrong.append((operation.name, values, found))
            # If the admin planned a retry, that would bring their run back from the archive.
            only_reads = not operation.call.changes and "from_archive" not in operation.signature.parameters
            needs_proof = only_reads and operation.name not in telling
            if needs_proof and leaks(answer(teams.service, operation, values), values):
                telling.add(operation.name)
        if (after := teams.of_theirs()) != before:
            wrong.append((operation.name, ("changes",), set(map(str, after ^ before))))
            before = after
    assert wrong == []
    assert (f"task:{MARK}-waiting", "content", f"./{MARK}-command") in before
    # The admin of the server finds the mark with the same calls, or the search would prove nothing.
    assert telling >= {
        "agents", "approvals", "artifact_data", "audit_page", "bundle", "find", "get", "job", "jobs",
        "list_secrets", "list_tokens", "notifications", "overview", "problems", "read_log", "runs_of_day", "schedules",
        "search_output", "workflows", "list_join_tokens", "day_table",
    }  # fmt: skip


def answers(visitor: Visitor, endpoint: Endpoint, path: str) -> Iterator[tuple[str, Seen]]:
    """Yield the answers to a request: with some filters, and for a page also its live stream."""
    for query in QUERIES if endpoint.method == "GET" and "<" not in endpoint.path else [""]:
        yield path + query, endpoint.ask(visitor, path + query)
    if endpoint.is_page and endpoint.method == "GET":
        yield path, visitor.page(path, **LIVE)


@pytest.mark.long
@pytest.mark.timeout(600)
@pytest.mark.parametrize("role", ["admin", "runner"])
@in_every_world()
def test_no_route_page_or_stream_shows_anything_foreign(teams: Teams, role: str) -> None:
    teams.token("bob", role, "billing", jobs=("*",) if role == "runner" else ())
    bob, root, before, wrong = teams.visitor("bob"), teams.visitor("root"), teams.of_theirs(), []
    own = teams.own | {"agent": [*teams.own["agent"], "lent"]}
    listed = roles()
    for endpoint in endpoints(teams):  # type: ignore[arg-type]
        if "/hooks/" in endpoint.path:
            # Hooks take no token, and their owner sees each refused delivery.
            continue
        may_read_page = endpoint.is_page and endpoint.method == "GET" and listed[str(endpoint)] & MAY[role]
        for path in dict([*endpoint.paths(teams.foreign), *endpoint.paths(own), (endpoint.path_of("none"), "")]):
            if may_read_page:
                # This fills the caches of the console.
                list(answers(root, endpoint, path))
            chosen = f"{path}?project={teams.theirs}"
            # Billing may end its own loan, which is stored together with the other team's.
            tried = [] if path in ("/login", "/api/v1/agents/lent/unshare") else [*answers(bob, endpoint, path)]
            tried += [(chosen, endpoint.ask(bob, chosen))] if endpoint.method == "GET" else []
            for asked, seen in tried:
                if (found := leaks(seen.text, asked)) or seen.status == 500:
                    wrong.append((endpoint.method, asked, seen.status, found))
    assert wrong == []
    assert teams.of_theirs() ^ before == set()
    assert "billing-steps" in bob.page("/runs").text


@in_every_world()
def test_a_foreign_thing_looks_like_a_missing_one(teams: Teams) -> None:
    ann = teams.visitor("ann")

    def shown(endpoint: Endpoint, thing: str) -> tuple[int, str]:
        seen = endpoint.ask(ann, endpoint.path_of(thing))
        return seen.status, re.sub(r"urn:dts:request:[\w-]+", "", seen.text.replace(thing, "ID").split("<main")[-1])

    for endpoint in endpoints(teams):  # type: ignore[arg-type]
        for path, thing in endpoint.paths(teams.foreign):
            missing = thing[:-1] + ("1" if thing.endswith("0") else "0")
            assert shown(endpoint, thing) == shown(endpoint, missing), f"{endpoint.method} {path}"


@pytest.mark.long
@in_every_world()
def test_a_team_reads_its_own_things_and_finds_no_dead_link(teams: Teams) -> None:
    ann, seen, links = teams.visitor("ann"), dict[str, int](), ["/"]
    for link in links:
        if link not in seen and not link.startswith("/language"):
            page = ann.page(link)
            seen[link] = page.status
            # Each day leads to the next, without an end.
            is_last = "?" in link or link.startswith("/days/")
            found = [] if is_last else re.findall(r'href="(/[^"#]*)', page.text)
            links += [target.replace("&amp;", "&") for target in found]
    assert {link: status for link, status in seen.items() if status >= 400} == {}
    assert {"/jobs/billing-thing", "/agents/lent", "/tasks/billing-thing-run", "/tokens", "/audit"} <= seen.keys()
