"""The cases of the comparison. Each is a list of events that stays playable if any of them is left out."""

import re
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from itertools import chain, pairwise, product
from random import Random
from typing import Any

import yaml

from tests.stage5.automation.jobs.random_runs.release_jobs import WEB, Shape
from tests.stage5.automation.jobs.random_runs.schedule_jobs import RECEIVERS, generate_job, generate_params
from tests.support.doc_pages import ROOT, yaml_blocks
from tests.upgrade.compare.facts import Event
from tests.upgrade.compare.habits import habit_cases

URL = "https://example.com/"
CHAT = {"notify": [URL + "hook", f"slack+{URL}chat"]}
WORK: Event = {"do": "work"}
APPROVE: Event = {"do": "decide", "approve": True}
MACHINES: list[Event] = [{"do": "machine", "name": name, "role": "web"} for name in ("web1", "web2")]
SAMPLE_VALUES = {"date": "2027-01-01", "integer": 1, "boolean": True, "agent": "web1"}
SAMPLE_TEXTS = ("abc1234", "1.4.2", "1.4")
NEED_SETUP = ("files", "dependencies", "secrets", "calendar")
OUTPUTS = (
    "3 invoices differ\n",
    "rm: cannot remove 'old.lock': No such file or directory\n3 invoices differ\n",
    "curl: (7) Failed to connect to mirror\nusing the cache\nthe checksum is wrong\n",
    "ERROR: the disk is full\ncleaning up\n",
    "Traceback (most recent call last):\n  File \"a.py\", line 1, in <module>\n    load()\nKeyError: 'day'\n",
    "java.lang.IllegalStateException: no rates\n\tat shop.Rates.load(Rates.java:12)\n\t... 3 more\n",
    "Error: no rates\n    at load (/srv/rates.js:1:7)\n\nNode.js v20.1.0\n",
    "cc: error: main.c: No such file or directory\nmake: *** [Makefile:2: all] Error 1\n",
    "",
)
COMMANDS = ("./clean.sh", "./clean.sh --all", './clean.sh "$@"', "cd /srv && ./clean.sh", ["./clean.sh"])
ROLLBACK_NEEDS = {
    ("build", "deploy"): (["deploy"], ["build", "deploy"], ["deploy", "build"]),
    ("build", "test", "deploy"): (["deploy"], ["build", "deploy"], ["deploy", "build"]),
    ("build", "canary", "check", "deploy"): (["deploy"], ["canary", "deploy"], ["deploy", "canary"]),
}
"""For the steps of a release, what its rollback may have in `needs`."""
ROLLBACK_PARAMS: dict[str, dict[str, Any]] = {
    "no value": {},
    "a value": {"params": {"tag": {"task": "build"}}},
    "a default": {"params": {"tag": {"task": "build", "default": "unknown"}}},
}
INTERPRETERS = (["sh", "-c"], ["sh", "-c", "--"], ["sh", "-c", 'echo "$1"', "--"], ["python3", "-c"], ["echo", "--"])


def all_cases(seeds: int) -> Iterator[tuple[str, list[Event]]]:
    """Yield each case with its name."""
    for seed in range(seeds):
        random = Random(seed)
        shape = Shape.generate(random)
        yield f"release {seed}", release_case(shape, random)
        # Since 0.26.0, a rollback on machines is refused without `undoes`. Releases before 0.22.0 refuse that field.
        shape_of_today = replace(shape, undoes=("deploy",) if shape.undo else ())
        yield f"release with undoes {seed}", release_case(shape_of_today, Random(seed))
        for step in ("staging", "deploy", "check"):
            if shape.undo and shape.place(step):
                yield f"release {seed} fails in {step}", failing_step_case(shape, step)
        yield f"schedule {seed}", schedule_case(Random(seed))
    yield from _rollback_cases()
    yield from _burst_cases()
    yield from _documented_cases()
    for name, events in habit_cases():
        yield f"habit: {name}", events
    for number, output in enumerate(OUTPUTS):
        yield f"output {number}", output_case(output)
    for number, definition in enumerate(_commands()):
        yield f"command {number}", [*_start(definition), WORK]


def failing_step_case(shape: Shape, step: str) -> list[Event]:
    """Random events seldom let one step fail in an otherwise quiet run."""
    work = WORK | {"code": 1, "only": step}
    moves = [APPROVE, work] if shape.approval else [work]
    return _first_release(shape) + moves * 7


def _rollback_cases() -> Iterator[tuple[str, list[Event]]]:
    """Each step of a release fails once. The build's value goes to `deploy`, and in some cases to the rollback."""
    fields = {
        "build": {"returns": "text"},
        "canary": {"labels": {"dts.agent": "web1"}},
        "deploy": {**WEB, "params": {"tag": {"task": "build"}}},
    }
    for names, choices in ROLLBACK_NEEDS.items():
        steps = {name: {"content": f"./{name}", **fields.get(name, {})} for name in names}
        for before, name in pairwise(names):
            steps[name]["needs"] = before
        for needs, uses, failing in product(choices, ROLLBACK_PARAMS, names):
            back = {"content": "./undo", **WEB, "when": "failure", "needs": needs, **ROLLBACK_PARAMS[uses]}
            job = {"jobId": "release", "workflow": {"tasks": {**steps, "back": back}}}
            work = [WORK | {"code": 1, "only": failing}] * (names.index(failing) + 2)
            name = f"rollback after {' '.join(names)}: needs {' '.join(needs)}, {uses}, {failing} fails"
            yield name, [*MACHINES, *_start(job | CHAT), *work]


def _burst_cases() -> Iterator[tuple[str, list[Event]]]:
    """Many messages come close together, and then the chat has time to get all of them."""

    def runs(*results: tuple[str, str, int], minutes: int = 0) -> list[Event]:
        """Each result has a job, a customer and an exit code."""
        job = {"params": {"customer": {"type": "text"}}, "task": {"content": "./run"}} | CHAT
        events = [_put({"jobId": name} | job) for name in dict.fromkeys(name for name, _, _ in results)]
        for name, customer, code in results:
            events += [{"do": "run", "job": name, "params": {"customer": customer}}, WORK | {"code": code}]
            events += [{"do": "wait", "minutes": minutes}] if minutes else []
        return events + [{"do": "wait", "minutes": minutes} for minutes in (0, 1, 5, 15)]

    payout = ("payout", "ann", 1)
    for count in (1, 3):
        flapping = [(f"sync-{number}", "ann", code) for code in (1, 0) * 3 for number in range(count)]
        yield f"burst of {count} flapping", runs(*flapping, payout, minutes=1)
    outage = [(f"job-{number}", "ann", 1) for number in range(8)]
    yield "burst of an outage", runs(*outage, minutes=1)
    bills = [("bill", "ann", 1), ("bill", "bob", 1), ("bill", "cy", 1), ("bill", "di", 0)]
    yield "burst with customers", runs(*outage, *bills)


def _first_release(shape: Shape) -> list[Event]:
    jobs = [_put(shape.job(job, 1) | CHAT) for job in ("install", "build", "release")]
    return [*MACHINES, *jobs, {"do": "run", "job": "build" if shape.follower else "release", "params": {"version": 1}}]


def release_case(shape: Shape, random: Random) -> list[Event]:
    """Up to three releases, while people interfere, and machines and revisions change."""
    events = _first_release(shape)
    start = events[-1]
    for number in range(2, 22):
        runs = sum(event["do"] == "run" for event in events)
        run = f"release#{random.randint(1, runs)}"
        target = run + random.choice(("", "", "", ".staging", ".deploy", ".deploy.1"))
        machine = random.choice(("web2", "web3"))
        moves: list[tuple[float, Event]] = [
            (8, WORK),
            (4, WORK | {"code": 1, "only": random.choice(("", "", ".1"))}),
            (1, {"do": "begin"}),
            (6 * bool(shape.approval), {"do": "decide", "approve": random.random() < 0.85}),
            (2 * (runs < 3), start | {"params": {"version": runs + 1}}),
            (1, {"do": "wait", "minutes": random.choice((1, 11, 31))}),
            (1, {"do": "cancel", "name": target}),
            (3, {"do": "retry", "name": target}),
            (0.5, {"do": "retry", "name": run, "machine": machine}),
            (1.5, _put(shape.job(random.choice(("release", "install")), number) | CHAT)),
            (1, {"do": "machine", "name": machine, "role": random.choice(("web", "spare", "off"))}),
        ]
        events.append(_choose(random, moves))
    return events


def schedule_case(random: Random) -> list[Event]:
    """A scheduled job breaks and is mended, while people run it and change its receivers."""
    job = generate_job(random, "backup")
    period = {"1m": 1, "1h": 60, "1d": 1440, "7d": 7 * 1440}[job["schedule"]["every"]]
    events = [_put(job | CHAT)]
    victims = [""]
    if "target" in job.get("params", ()) and random.random() < 0.5:
        second = {"scheduleId": "second", "job": "backup", "params": {"target": "spare"}}
        after = {"job": "backup", "params": {"target": {"from": "target"}}}
        follower = {"jobId": "verify", "params": job["params"], "after": after, "task": {"content": "./verify"}}
        events += [_put(second | {"every": job["schedule"]["every"]}), _put(follower | CHAT)]
        victims += [f"verify#{number}" for number in (1, 2, 3)]
    for number in range(2, 14):
        run = f"backup#{random.randint(1, number // 2)}"
        moves: list[tuple[float, Event]] = [
            (6, {"do": "wait", "minutes": period}),
            (4, _run_by_hand(random, job)),
            (2, {"do": "retry", "name": run}),
            (0.5, {"do": "cancel", "name": run}),
            (1, _put(job | {"notify": [URL + name for name in random.sample(RECEIVERS, 2)]})),
        ]
        events.append(_choose(random, moves))
        if random.random() < 0.85:
            events.append(WORK | {"code": random.choice((0, 0, 1, 1, 1, 2)), "only": random.choice(victims)})
    return events


def _run_by_hand(random: Random, job: dict[str, Any]) -> Event:
    params = generate_params(random, job)
    event = {"do": "run", "job": job["jobId"], "params": params}
    defaults = {name: rule["default"] for name, rule in job.get("params", {}).items()}
    scheduled = defaults | job["schedule"].get("params", {})
    if any(value != scheduled[name] for name, value in params.items() if name != "day"):
        event["origin"] = "a run with other parameters"
    return event


def output_case(output: str) -> list[Event]:
    """A task fails, and its retry ends with another line."""
    failures = [WORK | {"code": 1, "output": text} for text in (output, output + "the bank is closed\n")]
    return [*_start({"content": "./settle"} | CHAT), failures[0], {"do": "retry", "name": "task"}, failures[1]]


def _commands() -> Iterator[dict[str, Any]]:
    for content, args in product(COMMANDS, ([], ["--dry-run"])):
        task = {"content": content, "args": args}
        yield from (task, {"tasks": {"clean": task}}, {"jobId": "clean", "task": task})
    for words in INTERPRETERS:
        yield {"jobId": "tool", "params": {"x": {"type": "text"}}, "task": {"content": [*words, {"from": "x"}]}}


def _definitions(blocks: list[str]) -> Iterator[dict[str, Any]]:
    for block in blocks:
        # Some examples leave parts out.
        with suppress(yaml.YAMLError):
            for found in yaml.safe_load_all(block):
                if isinstance(found, dict) and found.keys() & {"jobId", "scheduleId", "tasks", "content"}:
                    yield _as_request(found)


def _as_request(part: Any) -> Any:
    """Leave out the fields that need an upload or an admin. PyYAML reads the key `on` as true."""
    if isinstance(part, list):
        return list(map(_as_request, part))
    if isinstance(part, dict):
        return {
            "on" if key is True else key: _as_request(value) for key, value in part.items() if key not in NEED_SETUP
        }
    return part


def _documented_cases() -> Iterator[tuple[str, list[Event]]]:
    for page in sorted([*ROOT.glob("docs/*.md"), *ROOT.glob("examples/*.md"), *ROOT.glob("examples/**/*.yaml")]):
        text = page.read_text()
        if definitions := list(_definitions(yaml_blocks(text) if page.suffix == ".md" else [text])):
            for name, events in _manual_cases(str(page.relative_to(ROOT)), definitions):
                yield name, events
                if (older := _without_undoes(events)) != events:
                    yield f"{name} without undoes", older


def _without_undoes(part: Any) -> Any:
    """Write `undoes` as `needs`. Versions before that field refuse it, and would play nothing of the case."""
    if isinstance(part, list):
        return list(map(_without_undoes, part))
    if not isinstance(part, dict):
        return part
    older = {key: _without_undoes(value) for key, value in part.items() if key != "undoes"}
    if "undoes" in part:
        lists = ([names] if isinstance(names, str) else names for names in (part["undoes"], part.get("needs", [])))
        older["needs"] = list(dict.fromkeys(chain(*lists)))
    return older


def _manual_cases(page: str, definitions: list[dict[str, Any]]) -> Iterator[tuple[str, list[Event]]]:
    for number, definition in enumerate(definitions, 1):
        others = [job for job in definitions if "jobId" in job and job is not definition]
        named = map(_put, others) if "'job':" in str(definition) else ()
        start = [*MACHINES, *named, *_start(definition)]
        yield f"{page} {number}", [*start, *[APPROVE, WORK] * 4]
        yield f"{page} {number} fails", [*start, APPROVE, WORK | {"code": 1}, WORK]


def _start(definition: dict[str, Any]) -> list[Event]:
    if "scheduleId" in definition:
        return [_put(definition), {"do": "wait", "minutes": 1440}]
    if "jobId" not in definition:
        return [{"do": "submit", "definition": definition}]
    required = {name: rule for name, rule in definition.get("params", {}).items() if "default" not in rule}
    params = {name: _sample_value(rule) for name, rule in required.items()}
    return [_put(definition), {"do": "run", "job": definition["jobId"], "params": params}]


def _sample_value(rule: dict[str, Any]) -> Any:
    if rule.get("type") == "list":
        return [_sample_value(rule | {"type": rule.get("of")})]
    if "choices" in rule:
        return rule["choices"][0]
    texts = (text for text in SAMPLE_TEXTS if re.fullmatch(rule.get("pattern", ".*"), text))
    return SAMPLE_VALUES.get(rule.get("type", ""), next(texts, ""))


def _put(definition: dict[str, Any]) -> Event:
    return {"do": "put", "definition": definition}


def _choose(random: Random, moves: list[tuple[float, Event]]) -> Event:
    return random.choices([event for _, event in moves], [weight for weight, _ in moves])[0]
