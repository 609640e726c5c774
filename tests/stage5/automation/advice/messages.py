"""A case for each message that advises a spelling.

In a case's YAML, «old→new» is the change that a user makes. In `new`, §1 is the first text in backticks in the message.
"""

from typing import NamedTuple

from tests.stage5.automation.advice.following import Effect, has, prints, starts


class Case(NamedTuple):
    phrase_id: str
    yaml: str
    effect: Effect


TASK = "\ntask: {content: date}"
STEP = "workflow.tasks.b"
BERLIN = "\ntimezone: Europe/Berlin"
TEXT = "returns: text"
FUNCTION = "type: CALL, content: 'shop:sync'"


def times(phrase_id: str, yaml: str, *expected: str) -> Case:
    return Case(phrase_id, yaml + TASK, starts(*expected))


def task(fields: str) -> str:
    return f"task: {{content: date, {fields}}}"


def script(line: str) -> str:
    return f"task:\n  content: |\n    {line}\n"


def step(fields: str, first: str = "") -> str:
    """Return a job with the steps a and b. The fields are those of b."""
    return f"workflow:\n  tasks:\n    a: {{content: date, {first}}}\n    b: {{content: date, {fields}}}\n"


def parameter(fields: str) -> str:
    return f"params: {{p: {{{fields}}}}}{TASK}"


def seconds(quartz: str, *expected: str) -> Case:
    return Case("cron.keep-seconds", f"cron: '«{quartz}→§1»'\n{step('«→§2»')}", starts(*expected))


TIMES = [
    seconds("0/30 * 9-17 ? * MON-FRI", "01-01 17:59", "01-01 17:59:30", "01-04 09:00", "01-04 09:00:30"),
    seconds("*/45 * * * * ?", "01-01 17:59", "01-01 17:59:45", "01-01 18:00"),
    seconds("0,20 0 2 L * ?", "01-31 02:00", "01-31 02:00:20", "02-28 02:00"),
    times("cron.write-every", "«cron: 0/30 * * * * ?→§1»", "01-01 17:59", "01-01 17:59:30"),
    times("cron.write-every", "«cron: 30 * * * * ?→§1\n§2»", "01-01 17:59:30", "01-01 18:00:30"),
    times("cron.write", "cron: '«0 0 22-2/2 * * ?→§1»'", "01-01 22:00", "01-02 00:00", "01-02 02:00", "01-02 22:00"),
    times("cron.write", "cron: '«0 12 ? * 2 *→§1»'", "01-04 12:00"),
    times("cron.write", "cron: '«0 0 12 * * 2→§1»'", "01-05 12:00"),
    times("cron.write-either", "cron: '«0 0 12 ? * 6L→§1»'", "01-29 12:00"),
    times("cron.write-either", "cron: '«0 0 12 ? * 6L→§2»'", "01-30 12:00"),
    times("cron.few", "cron: '«30 2→§1»'", "01-02 02:30"),
    times("cron.every", "«cron: '@every 1h 30m'→§2»", "01-01 18:00", "01-01 19:30"),
    times("cron.backwards", "cron: 0 «23-0→§1» * * *", "01-01 23:00", "01-02 00:00", "01-02 23:00"),
    times("cron.backwards", "cron: 0 «21-3/4→§1» * * *", "01-01 21:00", "01-02 01:00", "01-02 21:00"),
    times("cron.backwards", "cron: 0 0 * * «SAT-TUE/2→§1»", "01-02 00:00", "01-04 00:00", "01-09 00:00"),
    times("cron.long-interval", "«cron: '*/120 * * * *'→§2»", "01-01 18:00", "01-01 20:00"),
    times("cron.long-interval", "«cron: 30 */48 * * *→§2\n§3»", "01-02 00:30", "01-04 00:30"),
    times("cron.random", "«cron: H/15 9-17 * * 1-5→§1\n§2»", "01-04 09:00", "01-04 09:15"),
    times("cron.random", "«cron: H H(2-4) * * *→§1\n§2»", "01-02 02:00", "01-03 02:00"),
    Case("cron.random", "«cron: 10~14 2 * * *→§1\n§2»" + TASK, has("jitter", 300)),
    times("schedule.both-days", "«cron: '*/30 9 8-14 * 1'→§1»", "01-11 09:00", "01-11 09:30", "02-08 09:00"),
    times("schedule.both-days", "«cron: 0 18 1-7,15-21 * TUE→§1»", "01-05 18:00", "01-19 18:00", "02-02 18:00"),
    times("schedule.keep-days", "«cron: 0 0 8,13 * FRI→§1»", "01-08 00:00", "01-13 00:00", "01-15 00:00"),
    times("schedule.uneven", "«cron: '*/45 * * * *'→§1»", "01-01 18:00", "01-01 18:45", "01-01 19:30"),
    times("schedule.every-zone", "«every: 1d\noffset: 9h→§2»" + BERLIN, "01-02 09:00"),
    times("schedule.every-days", "every: 2d\n«→§1»" + BERLIN, "01-02 00:00", "01-04 00:00"),
    times("schedule.every-from", "every: 14d\nfrom: 2027-01-04T09:00Z\n«→§2»", "01-04 09:00", "01-18 09:00"),
    times("schedule.long-offset", "every: 1h\n«offset: 90m→§1»", "01-01 18:30"),
    times("job.schedule-fields", "«schedule: '*/30 2,3 * * *'→§1»", "01-02 02:00", "01-02 02:30"),
    times("job.schedule-fields", "«schedule: 15m→§1»", "01-01 18:00", "01-01 18:15"),
    times("job.two-zones", "schedule: {cron: 30 18 * * *, «timezone: UTC→§1»}" + BERLIN, "01-02 18:30"),
    Case("schedule.no-summer", "every: 1m\n«timezone: EST→§1»" + TASK, has("timezone", "America/New_York")),
    Case("schedule.all-expire", "every: 1m\nstartByNext: true\n«catchUp: all→§1»" + TASK, has("catchUp", "last")),
    Case("schedule.one-time", step("«startBy: 2030-01-01T00:00Z→§1: 1m»"), has(f"{STEP}.startWithin", 60)),
    Case(
        "schedule.own-notify",
        "every: 1m\nnotify: {url: 'mailto:a@example.com', «→§2»}\n" + task("notify: 'mailto:b@example.com'"),
        has("notify.on", ["missed"]),
    ),
]
FIELDS = [
    Case("yaml.equals", "task:\n  content: date\n  «name = value→§1»\n", has("task.name", "value")),
    Case("yaml.colon", "task:\n  «name value→§1»\n  content: date", has("task.name", "value")),
    Case("yaml.pair", "task:\n  «content: echo a\n→§2\n    echo a\n  »  echo b\n", prints("a\nb")),
    Case("hook.required", "hook: {secret: a, params: {«→§1»}}\n" + parameter(""), has("hook.params.p", "/p")),
    Case("document.near", "«concurrency: 1→§1»" + TASK, has("oneAtATime", True)),
    Case("document.near", "task:\n  «script: [true, echo b]→§1»", has("task.content", "FIRST && SECOND")),
    Case("effect.no-retries", task("retryDelay: 5, «→§1»"), has("task.retries", 3)),
    Case(
        "http.unfilled-near",
        "params: {day: {type: date}}\ntask: {http: {url: 'http://a/«{day}→§1»'}}",
        has("task.http.url", "http://a/${PARAM_DAY}"),
    ),
    Case("http.body-text", "task: {http: {url: 'http://a', «body→§1»: {a: 1}}}", has("task.http.json.a", 1)),
    Case(
        "http.expect",
        "task: {http: {url: 'http://a', «expect: {code: 200}→§4»}}",
        has("task.http.expect.json.code", 200),
    ),
    Case(
        "http.from-in-text",
        "params: {day: {type: date}}\ntask: {http: {url: 'http://a', headers: {Day: «{from: day}→§2»}}}",
        has("task.http.headers.Day", "$PARAM_DAY"),
    ),
    Case("http.fragment", "task: {http: {url: 'http://a/?b=«#→§1»1'}}", has("task.http.url", "http://a/?b=%231")),
    Case(
        "http.no-value",
        "workflow: {tasks: {a: {http: {url: 'http://a'}, «→§1»}, b: {content: date, params: {x: {task: a}}}}}",
        has("workflow.tasks.a.returns", "json"),
    ),
    Case("effect.rate-ceiling", task("rates: {bank: «999/s→§1»}"), has("task.rates.bank", "200/s")),
    Case(
        "job.literal-key",
        "params: {shop: {}}\ntask:\n  content: date\n  limits:\n    «db.${PARAM_SHOP}→§1»: 2",
        has("task.limits", {"db": 2}),
    ),
    Case(
        "job.literal-key",
        "params: {NAME: {}}\n" + step("rates: {«$PARAM_NAME→eu»: 2/s}, «→§2»"),
        has(f"{STEP}.onlyIf.from", "NAME"),
    ),
    Case(
        "job.literal-cwd",
        "params: {name: {}}\n" + script("«→§2; »pwd") + "«  cwd: /${PARAM_NAME}→»",
        prints("/usr", PARAM_NAME="/usr"),
    ),
    Case("field.rate-as-limit", task("«limits→§2»: {bank: 9/s}"), has("task.rates.bank", "9/s")),
    Case("effect.job-zone", "«timezone: Asia/Tokyo→»\ntask: {content: echo $TZ, «→§3»}", prints("Asia/Tokyo")),
    Case("effect.password", "«params: {password: {}}→»\n" + task("«→§1: {PW: db}»"), has("task.secrets.PW", "db")),
    Case("field.returns-json", f"task: {{{FUNCTION}, returns: «text→§1»}}", has("task.returns", "json")),
    Case("job.after-fields", "«after: []→§1»" + TASK, has("after.job", "orders")),
    Case("job.once-names", "«once: true→§1»\nparams: {day: {type: date}}" + TASK, has("once", ["day"])),
    Case(
        "work.once-date",
        "«once: [p]→§2»\nparams: {p: {default: eu}, day: {type: date, default: today}}\nschedule: {every: 1d}" + TASK,
        has("once", ["day", "p"]),
    ),
    Case("job.choices", parameter("type: choice, «→§1»"), has("params.p.choices", ["eu", "us"])),
    Case("job.required", parameter("«required: false→§1»"), has("params.p.optional", True)),
    Case("job.untyped", parameter("default: true, «→§1»"), has("params.p.default", True)),
    Case("job.untyped", parameter("default: true, «→§2»"), has("params.p.default", "true")),
]
STEPS = [
    Case("field.matrix", step("«strategy: {matrix: {os: [a, b]}}→§1»"), has(f"{STEP}.forEach", ["a", "b"])),
    Case("reference.compare", step("onlyIf: {task: a, «→§1»}", TEXT), has(f"{STEP}.onlyIf.equals", "yes")),
    Case(
        "effect.stop-after", "oneAtATime: true\n" + step("onEach: true, stopAfter: 1, «→§2»"), has(f"{STEP}.atOnce", 1)
    ),
    Case("effect.requeue", step("onEach: true, onAgentLost: «requeue→§3»"), has(f"{STEP}.onAgentLost", "fail")),
    Case(
        "effect.needs-clean-up",
        step("needs: a, when: always") + "    c: {content: date, needs: b, «→§2»}",
        has("workflow.tasks.c.when", "always"),
    ),
    Case(
        "effect.delay",
        step("«needs: a, delay: 10m→needs: pause»") + "«→    pause: {needs: a, content: §1}»",
        has("workflow.tasks.pause.content", "sleep 600"),
    ),
    Case("job.plain-reference", step("params: {«tag: '{task: a}'→§1»}", TEXT), has(f"{STEP}.needs", ["a"])),
    Case("reference.require-all", step("requireAll: true, «→§1»"), has(f"{STEP}.onEach", True)),
    Case("reference.no-value", step("params: {p: {task: a}}", "«→§1»"), has("workflow.tasks.a.returns", "json")),
    Case(
        "reference.reached-when",
        "oneAtATime: true\n" + step("onEach: {reached: a}, undoes: [], «→§1»", "onEach: true"),
        has(f"{STEP}.when", "failure"),
    ),
    Case("reference.undoes-when", step("undoes: a, «→§1»"), has(f"{STEP}.when", "failure")),
    Case("reference.undoes-when", step("undoes: a, «→§2»"), has(f"{STEP}.when", "always")),
    Case(
        "reference.undoes-reached",
        "oneAtATime: true\n"
        + step("when: failure, undoes: [c, a], «onEach: {reached: a}→§2»", "onEach: true, needs: c")
        + "    c: {content: date}",
        has(f"{STEP}.undoes", ["c", "a"]),
    ),
    Case(
        "effect.unclear-rollback",
        "oneAtATime: true\n"
        + step("when: failure, onEach: true, needs: [c, a], «→§1»", "onEach: true, needs: c")
        + "    c: {content: date}",
        has(f"{STEP}.undoes", ["a"]),
    ),
    Case("workflow.job-labels", "workflow: {tasks: {b: {job: j, labels: {a: b}, «→§2»}}}", has(f"{STEP}.onEach", True)),
]
SCRIPTS = [
    Case("shell.ignore", script("echo a$TASK_SHARD «→§3»"), prints("a")),
    Case(
        "shell.ignore-list",
        "task:\n  content: «[printenv, TASK_SHARD]→|\n    printenv TASK_SHARD §4»",
        prints("1", TASK_SHARD="1"),
    ),
    Case("shell.list-of-commands", "task:\n  content: «[echo a, echo b]→echo a §2 echo b»", prints("a\nb")),
    Case("shell.env-same", task("«env: {PW: $PW}→§1: {PW: db}»"), has("task.secrets.PW", "db")),
    Case("variable.submits", script("test $TASK_API_TOKEN") + "  «→§2»", has("task.submits", True)),
    Case("variable.parameter", "every: 1m\n" + script("echo $PARAM_A") + "  «→§2: {PARAM_A: b}»", prints("b")),
    Case("variable.returns", script("echo a > $TASK_RETURN") + "«→  §1: text»", has("task.returns", "text")),
    Case(
        "effect.boolean-test",
        "params: {dry: {type: boolean}}\n" + script('«[ -n "$PARAM_DRY" ]→§3» || echo real'),
        prints("real", PARAM_DRY="false"),
    ),
    Case(
        "job.list-split",
        "params: {hosts: {type: list}}\ntask:\n  «content: for h in $PARAM_HOSTS; do date; done→§1»",
        has("task.content", ["sh", "-c", 'for item in "$@"; do …; done', "sh", {"from": "hosts"}]),
    ),
]
CASES = [*TIMES, *FIELDS, *STEPS, *SCRIPTS]

ELSEWHERE = {
    "effect.needs-alarm": "stage5/automation/jobs/flows/test_undoes.py",
    "param.digits": "stage5/automation/jobs/test_parameters.py",
    "shell.quiet-grep": "stage5/automation/jobs/flows/test_refused_mistakes.py",
    "schedule.bare-cron-line": "stage5/migrations/test_crontab_lines.py",
    "calendar.form": "stage5/automation/calendars/test_pages.py",
    "effect.notify-missed": "stage5/automation/field_rows/tasks.py",
    "effect.null-timeout": "stage5/automation/apply/test_assumed.py",
    "flow.withheld": "stage5/automation/jobs/flows/test_values_of_jobs.py",
    "follower.pass-day": "stage5/automation/followers/test_days.py",
    "follower.set-zone": "stage5/automation/followers/test_days.py",
    "http.number": "stage5/automation/jobs/flows/test_http_steps.py",
    "inputs.leader-period": "stage5/automation/ledger/examples/test_inputs.py",
    "inputs.no-period": "stage5/automation/ledger/examples/test_inputs.py",
    "yaml.many-steps": "common/workflows/test_too_many.py",
    "items-no-list": "stage5/automation/jobs/flows/test_for_each.py",
    "job.scheduled-at": "stage5/automation/jobs/references/test_runs_by_hand.py",
    "backfill.merged-times": "stage5/automation/jobs/references/test_own_schedule.py",
    "nested.untrusted": "stage5/access/trust/test_protected_jobs.py",
    "once.on-each": "stage5/automation/once/test_steps.py",
    "reference.boolean": "stage5/automation/jobs/flows/test_resolver.py",
    "work.once-same": "stage5/automation/open_work/test_warnings.py",
    "formerly.renamed": "stage5/automation/open_work/test_renames.py",
    "formerly.taken": "stage5/automation/open_work/test_renames.py",
    "repairs.kept-work": "stage5/automation/apply/test_renames.py",
    "once.insist": "stage5/automation/jobs/cli/test_again.py",
    "once.retry-first": "stage5/automation/jobs/cli/test_again.py",
    "backfill-warning.skipped": "stage5/automation/jobs/cli/test_again.py",
    "shell.args-append": "stage5/automation/apply/test_every_way.py",
    "shell.args-dropped": "common/executors/test_observed.py",
    "shell.args-list": "stage5/automation/apply/test_every_way.py",
    "untrusted.sandbox": "stage5/access/trust/test_no_sandbox.py",
    "untrusted.sandboxes": "stage5/access/trust/test_no_sandbox.py",
    "work.superseded": "stage5/automation/open_work/test_kinds_of_jobs.py",
}
"""Messages that come from a run or from other checks than `mistakes_in`, and the tests of their subject."""
