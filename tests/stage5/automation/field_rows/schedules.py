"""The fields of a schedule, and those of a task or step that mean something else in a schedule."""

from collections.abc import Iterable

from common.features.admission.mistake import Mistake
from common.features.schedules.mistakes import mistakes_of_schedule
from common.features.schedules.schedule import Schedule
from tests.stage5.automation.field_rows.table import Counts, Fields, Refused, Table, Warned, fields_of

TIME = "2027-01-04T09:00:00Z"
FILES, OTHER_FILES = ({"files": f"sha256:{digit * 64}"} for digit in "12")
ANN, BOB = "mailto:ann@example.com", "mailto:bob@example.com"
JOB, OFFICE, BERLIN = {"task": None, "job": "report"}, {"calendar": "office"}, {"timezone": "Europe/Berlin"}


def task(**fields: object) -> Fields:
    return {"task": {"content": "true", **fields}}


def step(**fields: object) -> Fields:
    return {"task": None, "workflow": {"tasks": {"a": {"content": "true", **fields}}}}


def check_schedule(fields: Fields) -> Iterable[Mistake]:
    return mistakes_of_schedule(Schedule.of({"cron": None if "every" in fields else "@daily", **task(), **fields}))


SCHEDULE: list[Warned | Counts] = [
    Warned("cron", {"cron": "0 9 ? * 2"}, "day of the week", {"cron": "0 9 ? * MON"}),
    Warned("cron", {"cron": "0 9 1-7 * MON"}, "MON#1", {"cron": ["0 9 * * MON#1", "30 4 1,15 * *"]}),
    Warned("cron", {"cron": "*/45 * * * *"}, "every: 45m", {"cron": "0,45 * * * *"}),
    Warned("every", {"every": "1d", **BERLIN}, "cron: 0 0 * * *", {"every": "15m", **BERLIN}),
    Refused("offset", {"offset": "1h"}, "only be used with `every`", {"every": "1d", "offset": "1h"}),
    Warned("offset", {"every": "1h", "offset": "90m"}, "offset: 30m", {"every": "1h", "offset": "30m"}),
    Warned("timezone", {"timezone": "EST"}, "America/New_York", {"timezone": "America/Panama"}),
    Counts("overlap", "each time that it skips or replaces is in the history, with the reason"),
    Warned("catchUp", {"catchUp": "all", "startByNext": True}, "catchUp: last", {"startByNext": True}),
    Refused("jitter", {"jitter": 60, **task(startWithin=60)}, "less than startWithin", {"jitter": 60}),
    Refused("except", {"except": ["2027-12-24/2027-01-02"]}, "ends before", {"except": ["2027-12-24/2028-01-02"]}),
    Counts("calendar", "the server warns of working days that the times leave out"),
    Refused("workday", {"workday": 1}, "needs `calendar`", {"workday": 1, **OFFICE}),
    Refused("onDayOff", {"onDayOff": "next"}, "needs `calendar`", {"onDayOff": "next", **OFFICE}),
    Warned("from", {"every": "14d", "from": TIME}, "add `offset: ", {"every": "14d", "from": TIME, "offset": "0s"}),
    Refused("until", {"from": TIME, "until": "2027-01-01T00:00Z"}, "before `from`", {"until": TIME}),
    Counts("paused", "a pause names the runs that go on or are dropped"),
    Refused("job", {"job": "report"}, "either `task`", JOB),
    Refused("params", {"params": {"day": "today"}}, "only a job", {"params": {"day": "today"}, **JOB}),
    Warned("notify", {"notify": ANN, **task(notify=BOB)}, "`task.notify`", {"notify": ANN, **task(notify=[ANN, BOB])}),
    Warned(
        "notify",
        {"notify": {"url": ANN, "on": "failed"}, **task(notify=BOB)},
        "on: [missed]",
        {"notify": {"url": ANN, "on": ["missed"]}, **task(notify=BOB)},
    ),
    Refused("lateAfter", {"lateAfter": 60, "jitter": 60}, "less than lateAfter", {"lateAfter": 60}),
    Refused("startByNext", {"startByNext": True, **JOB}, "only with `task`", {"startByNext": True}),
    Refused("files", {**FILES, **JOB}, "add them to the job", FILES),
    Warned("files", {**FILES, **task(**OTHER_FILES)}, "no task gets them", task(**OTHER_FILES)),
    Refused("task", task(taskId="a"), "its own id", task(name="a")),
    Refused("task", task(requestId="a"), "stored once", {}),
    Refused("task", task(startAt=TIME), "when it starts", {"from": TIME}),
    Refused("task", task(delay=60), "jitter", {"jitter": 60}),
    Refused("task", task(startBy=TIME), "startWithin", task(startWithin=60)),
    Refused("task", task(needs=["a"]), "`workflow`", step()),
    Warned("task", task(env={"TASK_SCHEDULED_AT": TIME}), "needs this name", task(env={"DAY": TIME})),
    Warned("task", task(tags={"schedule": "daily"}), "needs this name", task(tags={"period": "daily"})),
    Refused("workflow", {**step(), "workflow": {**step()["workflow"], "workflowId": "a"}}, "its own id", step()),
    Warned("workflow", step(startAt=TIME), "`delay`", step(delay=60)),
    Warned("workflow", step(startBy=TIME), "`startWithin`", step(startWithin=60)),
]
TABLES = [Table("schedule", fields_of(Schedule), check_schedule, SCHEDULE)]
