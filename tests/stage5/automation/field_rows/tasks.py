"""The fields of a task, and of a receiver in its `notify`."""

from collections.abc import Iterable

from common.domain.task import Submission
from common.features.admission.mistake import Mistake
from common.features.notifications.receivers import Notify
from common.features.workflows.mistakes import task_mistakes
from tests.stage5.automation.field_rows.table import Counts, Fields, Refused, Table, Warned, fields_of

CALL = {"type": "CALL", "content": "shop:charge"}
RETRIED = {"retries": 3}
FIXED = {"retries": 3, "backoff": "fixed"}
EARLY, LATE = "2030-01-01T00:00:00Z", "2030-01-02T00:00:00Z"
RETURN = {"content": 'date > "$TASK_RETURN"'}


def check_task(fields: Fields) -> Iterable[Mistake]:
    return task_mistakes({(): Submission.of(**{"content": "true", **fields})})


def check_receiver(fields: Fields) -> Iterable[Mistake]:
    return check_task({"notify": {"url": "https://example.com/hook", **fields}})


TASK: list[Warned | Counts] = [
    Counts("name", "it is only shown"),
    Counts("type", "a type that no agent runs is reported at the submission"),
    Refused("args", {"args": [{"a": 1}]}, "must be text", {**CALL, "args": [{"a": 1}]}),
    Warned("content", {"content": "curl x?a=1&b=2"}, "in the background", {"content": "curl 'x?a=1&b=2'"}),
    Warned("args", {"content": "./clean.sh", "args": ["-n"]}, "as the list", {"content": ["./clean.sh", "-n"]}),
    Warned("env", {"env": {"PATH": "~/bin:$PATH"}}, "stay plain text", {"env": {"PATH": "/opt/bin"}}),
    Refused("http", {"http": {"url": "http://a"}}, "give one", {"content": "", "http": {"url": "http://a"}}),
    Refused("kwargs", {"kwargs": {"a": 1}}, "only CALL", {**CALL, "kwargs": {"a": 1}}),
    Refused("encoded", {"encoded": [0]}, "only CALL", {**CALL, "args": [1], "encoded": [0]}),
    Warned("env", {"env": {"TASK_ID": "7"}}, "overwrites", {"env": {"TICKET_ID": "7", "TMPDIR": "/srv"}}),
    Warned("secrets", {"secrets": {"TASK_NAME": "a"}}, "overwrites", {"secrets": {"A": "a"}}),
    Refused("secrets", {"secrets": {"A": "a"}, "env": {"A": "b"}}, "set twice", {"secrets": {"A": "a"}}),
    Warned("secretFiles", {"secretFiles": {"DTS_AGENT": "a"}}, "overwrites", {"secretFiles": {"A": "a"}}),
    Refused("timeout", {"timeout": 0}, "timeout", {"timeout": "30d"}),
    Counts("retries", "the reason of a failure shows whether it is retried"),
    Warned("retryDelay", {"retryDelay": 60}, "without retries", {**RETRIED, "retryDelay": "6h"}),
    Warned(
        "retryDelay", {**RETRIED, "retryDelay": 60, "maxRetryDelay": 0}, "is cut", {**RETRIED, "maxRetryDelay": 0.5}
    ),
    Warned("maxRetryDelay", {"maxRetryDelay": 60}, "without retries", {"retries": 0, "maxRetryDelay": 60}),
    Warned("maxRetryDelay", {**FIXED, "maxRetryDelay": 60}, "backoff: fixed", {**RETRIED, "maxRetryDelay": 60}),
    Warned("backoff", {"backoff": "fixed"}, "without retries", FIXED),
    Warned("retryOn", {**CALL, "retryOn": ["OSError"]}, "without retries", {**CALL, **RETRIED, "retryOn": ["OSError"]}),
    Refused("retryOn", {**RETRIED, "retryOn": ["OSError"]}, "only CALL", RETRIED),
    Counts("outputLimit", "it applies to every type, and the output shows where it was cut"),
    Refused("outputEncoding", {"outputEncoding": "hex"}, "not a character encoding", {"outputEncoding": "gbk"}),
    Warned("scriptEncoding", {"content": ["ls"], "scriptEncoding": "gbk"}, "no effect", {"scriptEncoding": "gbk"}),
    Warned("scriptEncoding", {**CALL, "scriptEncoding": "gbk"}, "no effect", CALL),
    Counts("onAgentLost", "only `onEach` overrules it; see the rows of a job's `workflow`"),
    Warned("maxLost", {"maxLost": 3, "onAgentLost": "fail"}, "first time", {"maxLost": 1, "onAgentLost": "fail"}),
    Warned("labels", {"labels": {"role": "web*"}}, "plain text", {"labels": {"role": "web"}}),
    Warned("strategy", {"strategy": "least-loaded"}, "did you mean", {"strategy": "least-load"}),
    Counts("tags", "a written tag wins over those that dts adds"),
    Counts("priority", "it orders the queue of ready tasks, also for a retry"),
    Refused("startAt", {"startAt": EARLY, "delay": 5}, "can't be combined", {"startAt": EARLY}),
    Warned("delay", {"delay": "10m", "needs": ["a"]}, "`sleep 600`", {"delay": "10m"}),
    Refused("startBy", {"startAt": LATE, "startBy": EARLY}, "never start", {"startAt": EARLY, "startBy": LATE}),
    Refused("startWithin", {"startWithin": 5, "startBy": LATE}, "can't be combined", {"startWithin": 5, "delay": 9}),
    Counts("lateAfter", "it includes waiting, so it also counts if it is longer than `timeout`"),
    Refused("memory", {"memory": 512}, "memory", {"memory": "512MiB"}),
    Counts("processes", "an agent that can't enforce it does not run the task"),
    Refused("cwd", {"cwd": "~/app"}, "absolute path", {"cwd": "/srv/app"}),
    Refused("limits", {"limits": {"db": 0}}, "limits", {"limits": {"db": 1}}),
    Refused("limits", {"limits": {"db": "1/s"}}, "use `rates`", {"limits": {"db": 1}}),
    Refused("rates", {"rates": {"bank": "10/min"}}, "like 10/m", {"rates": {"bank": "10/m"}}),
    Warned("rates", {"rates": {"bank": "12001/m"}}, "`200/s` or less", {"rates": {"bank": "200/s"}}),
    Refused("rates", {"rates": "10/m"}, "a key of your choice", {"rates": {"bank": "10/m"}}),
    Refused("needs", {"needs": ["a", "a"]}, "more than once", {"needs": ["a"]}),
    Warned("when", {"when": "always"}, "starts at once", {"when": "always", "needs": ["a"]}),
    Refused("when", {"when": "failure"}, "needs", {"when": "failure", "needs": ["a"]}),
    Counts("notify", "a receiver has its own table"),
    Counts("user", "an agent that does not list the user does not run the task"),
    Refused("reuse", {"reuse": True}, "only CALL", {**CALL, "reuse": True}),
    Counts("sandbox", "an agent without a sandbox does not run the task"),
    Refused("dependencies", {"dependencies": "inline"}, "only PYTHON", {}),
    Refused("dependencies", {"dependencies": "project"}, "files", {}),
    Counts("files", "with `cwd` they are in $TASK_FILES, which the error of a missing script explains"),
    Counts("submits", "each attempt gets the token, whatever its type"),
    Warned("returns", RETURN, "set `returns`", {**RETURN, "returns": "text"}),
    Refused("returns", {**CALL, "returns": "text"}, "always returns JSON", {**CALL, "returns": "json"}),
    Counts("taskId", "the same id with other fields is a conflict"),
    Counts("requestId", "the same id with other fields is a conflict"),
    Counts("project", "the server refuses an unknown or foreign project"),
]
RECEIVER: list[Warned | Counts] = [
    Refused("url", {"url": "mailto:a@example.com?subject=x"}, "one address", {"url": "mailto:a@example.com"}),
    Warned("on", {"on": ["missed"]}, "only a schedule", {"on": ["failed", "missed"]}),
    Warned("after", {"after": 3}, "count together", {"after": 1}),
    Warned("after", {"after": 3, "on": ["succeeded"]}, "no effect", {"on": ["succeeded"]}),
    Refused("headers", {"url": "mailto:a@example.com", "headers": {"A": "b"}}, "for webhooks", {"headers": {"A": "b"}}),
]
TABLES = [
    Table("task", fields_of(Submission), check_task, TASK),
    Table("notify", fields_of(Notify), check_receiver, RECEIVER),
]
