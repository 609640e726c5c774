"""Finds the field that an unknown name may mean, and the value that means the same there.

The names are those of Celery, Airflow, Dagu, Kubernetes, GitHub Actions, XXL-JOB, Temporal, Rundeck and others.
"""

import json
import re
from collections.abc import Callable
from typing import NamedTuple

SIMILAR = 0.65
"""How similar to a field a name must be to count as a typing error. At 0.6, `queue` is like `reuse`."""
Conversion = Callable[[str], object]
"""Takes another tool's value as text. Returns our value, or None if the field can't express it."""
_COUNT = r"[1-9][0-9]{0,3}"
_WORD = r"[A-Za-z][A-Za-z0-9._-]{0,39}"
_PERIODS = {"s": 1, "m": 60, "h": 3600, "d": 86_400}


class Spelling(NamedTuple):
    """A field to advise. It has a value if renaming the unknown field is not enough."""

    field: str
    value: object = None

    def __str__(self) -> str:
        if self.value is None:
            return repr(self.field)
        in_yaml = json.dumps(self.value).replace('"', "")
        return f"`{self.field}: {in_yaml}`"


def _matching(pattern: str, convert: Conversion) -> Conversion:
    return lambda text: convert(text) if re.fullmatch(pattern, text, re.ASCII) else None


def _choice(**ours: object) -> Conversion:
    return lambda text: ours.get(_plain(text))


def _flag(true: object, false: object) -> Conversion:
    return _choice(true=true, yes=true, false=false, no=false)


def _in_unit(unit: str) -> Conversion:
    return _matching(r"[0-9]{1,9}(\.[0-9]{1,3})?", lambda number: number + unit)


def _followed_job(text: str) -> dict[str, str]:
    only = re.fullmatch(rf"(?:\[')?({_WORD})(?:'\])?", text)
    return {"job": only[1] if only else "NAME"}


def _rates(text: str) -> dict[str, str] | None:
    """Convert a rate of Celery. It may have a fraction, and counts per second if it has no unit."""
    found = re.fullmatch(r"([0-9]{1,6}(?:\.[0-9]{1,20})?)(?:/([smhd]))?", text)
    if not found:
        return None
    period = _PERIODS[found[2] or "s"]
    for unit, seconds in _PERIODS.items():
        starts = round(float(found[1]) * seconds / period, 6)
        if seconds >= period and starts >= 1 and (starts.is_integer() or unit == "d"):
            return {"KEY": f"{int(starts)}/{unit}"}
    return None


RENAMED = {
    "allowFailure": "continueon continueonerror ignoreerror ignoreerrors softfail keepgoing",
    "args": "arguments opargs",
    "atOnce": "serial forks parallelism maxparallel maxconcurrent throttle threadcount",
    "choices": "values options enum",
    "content": "command cmd exec execstart code shellcommand executioncontent bashcommand gluesource",
    "cron": "schedule scheduleinterval scheduleconf crontab cronexpression cronexpressions cronschedule",
    "cwd": "dir chdir workdir workingdir workingdirectory",
    "delay": "countdown deferby startdelay",
    "description": "desc doc docmd",
    "env": "environment variables vars",
    "every": "interval runevery",
    "forEach": "loop matrix parallel withitems withparam",
    "from": "startdate starttime startat",
    "jobId": "name dagid",
    "kwargs": "opkwargs",
    "labels": "hosts nodeselector workerselector nodefilters",
    "lateAfter": "sla",
    "limits": "pool",
    "maxRetryDelay": "retrybackoffmax maximuminterval maxintervalsec",
    "name": "title",
    "needs": "after depends dependson requires runafter upstream",
    "notify": "notification notifications mailon",
    "onlyIf": "if condition precondition preconditions",
    "params": "inputs parameters with options executorparam",
    "pattern": "regex",
    "paused": "suspend disabled ispauseduponcreation",
    "retries": "retry retrypolicy maxretries backofflimit retrycount maxretrycount retrylimit executorfailretrycount",
    "retryDelay": "defaultretrydelay retrydelayseconds retryinterval initialinterval",
    "retryOn": "autoretryfor",
    "returns": "output outputs register",
    "shards": "completions",
    "startAt": "eta runat runafter deferuntil",
    "startWithin": "expires startingdeadlineseconds scheduletostarttimeout",
    "tasks": "steps jobs sequence",
    "timeout": "timelimit softtimelimit jobtimeout executiontimeout activedeadlineseconds timeoutsec timeoutseconds "
    "executortimeout starttoclosetimeout",
    "timezone": "tz timezonename",
    "type": "executor",
    "until": "enddate endtime endat",
    "user": "becomeuser runas runasuser",
}
"""Our fields, and their names in other tools. A value means the same here, or is refused."""
CONVERTED: list[tuple[str, str, Conversion]] = [
    ("after", "needs depends dependson upstream", _followed_job),
    ("backoff", "retrybackoff retryexponentialbackoff", _flag("exponential", "fixed")),
    ("backoff", "backoffcoefficient", {"1": "fixed", "1.0": "fixed", "2": "exponential", "2.0": "exponential"}.get),
    ("retryDelay", "retrybackoff", _matching(_COUNT, int)),
    ("retries", "attempts maxattempts maximumattempts maxtries", _matching(_COUNT, lambda count: int(count) - 1)),
    ("catchUp", "catchup", _flag("all", "last")),
    ("catchUp", "misfirestrategy", _choice(donothing="none", fireoncenow="last")),
    # A list in `content` is one command with its arguments.
    ("content", "commands run script", _matching(r"\[[^ \[].*\]", lambda _: "FIRST && SECOND")),
    ("keep", "histretentiondays", _in_unit("d")),
    ("labels", "queue queuename routingkey", _matching(_WORD, lambda name: {"queue": name})),
    ("labels", "runson appname", _matching(_WORD, lambda name: {"role": name})),
    ("notify", "mailto email alarmemail", _matching(r"[\w.+-]{1,40}@[\w.-]{1,40}", lambda to: f"mailto:{to}")),
    ("onAgentLost", "ackslate rejectonworkerlost", _flag("requeue", "fail")),
    ("oneAtATime", "concurrency maxactiveruns", _matching(f"1|{_WORD}", lambda _: True)),
    ("oneAtATime", "multipleexecutions", _flag(False, True)),
    ("overlap", "concurrency maxactiveruns", {"1": "queue"}.get),
    ("overlap", "maxinstances", {"1": "skip"}.get),
    ("overlap", "concurrencypolicy", _choice(forbid="skip", replace="replace", allow="allow")),
    ("overlap", "overlappolicy", _choice(skip="skip", bufferone="queue", cancelother="replace", allowall="allow")),
    ("overlap", "executorblockstrategy", _choice(serialexecution="queue", discardlater="skip", coverearly="replace")),
    ("overlap", "cancelinprogress", _flag("replace", "queue")),
    ("limits", "concurrency maxactiveruns maxactivetisperdag", _matching(_COUNT, lambda count: {"KEY": int(count)})),
    ("limits", "concurrency mutex lock resourcegroup", _matching(_WORD, lambda key: {key: 1})),
    ("rates", "ratelimit ratelimits defaultratelimit maxdispatchespersecond maxactivitiespersecond", _rates),
    ("paused", "enabled scheduleenabled", _flag(False, True)),
    ("stopAfter", "failfast anyerrorsfatal", _flag(1, None)),
    ("onEach", "executorroutestrategy", _choice(shardingbroadcast=True)),
    ("strategy", "executorroutestrategy", _choice(round="round-robin", random="random")),
    ("type", "gluetype", _choice(glueshell="SHELL", gluepython="PYTHON")),
    ("when", "triggerrule", _choice(allsuccess="success", onefailed="failure", alldone="always")),
    *(
        (field, " ".join(field.lower() + suffix for suffix in suffixes.split()), _in_unit(unit))
        for field in ("timeout", "retryDelay", "delay")
        for unit, suffixes in (("ms", "ms millis"), ("m", "min mins minutes inminutes"), ("h", "hours"))
    ),
]
"""The same for names whose values differ from ours. Of the rows for a name, the most general is the last."""
_STEP_SWITCHES = {"enabled": _flag(True, False), "disabled": _flag(False, True), "paused": _flag(False, True)}
_WITHOUT_COUNTERPART = (
    "dagruntimeout heartbeattimeout scheduletoclosetimeout catchupwindow dontautoretryfor retryjitter priorityweight "
    "uses"
)
"""Names that look like typing errors for our fields, but mean something else."""


def spellings_for(name: str, value: object) -> list[Spelling]:
    """Return the ways to write what this field does in another tool, best first."""
    renamed = [Spelling(field) for field, names in RENAMED.items() if _is_among(name, names)]
    rows = [Spelling(field, convert(str(value))) for field, names, convert in CONVERTED if _is_among(name, names)]
    converted = [spelling for spelling in rows if spelling.value is not None]
    return renamed + (converted or rows[-1:])


def step_switch(name: str, value: object) -> Spelling | None:
    """Return how to turn one step on or off, if this field does that. On a job, the same names mean `paused`."""
    convert = _STEP_SWITCHES.get(_plain(name))
    return Spelling("onlyIf", convert(str(value)) or False) if convert else None


def is_foreign(name: str) -> bool:
    """Return whether this is a field of another tool, and therefore no typing error."""
    return bool(spellings_for(name, "")) or _is_among(name, _WITHOUT_COUNTERPART)


def bare_name(word: str) -> str:
    """Return a field's name in lower case, without separators and without the prefix `task` or `job`."""
    return re.sub(r"^(task|job)(?=..)|[_-]", "", word.lower())


def _is_among(name: str, names: str) -> bool:
    return not {_plain(name), bare_name(name)}.isdisjoint(names.split())


def _plain(word: str) -> str:
    return word.lower().replace("_", "").replace("-", "")
