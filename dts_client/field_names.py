"""Finds the field that an unknown name may mean. Internal."""

import re

SIMILAR = 0.65
"""How similar to a field a name must be to count as a typing error. At 0.6, `queue` is like `reuse`."""
_IN_OTHER_TOOLS = {
    "after": "needs dependson upstream",
    "allowFailure": "allowfailure continueon continueonerror ignoreerror ignoreerrors softfail",
    "atOnce": "serial forks parallelism maxparallel concurrency throttle",
    "content": "command commands cmd run script execstart code shellcommand executioncontent",
    "cwd": "dir chdir workdir workingdir workingdirectory",
    "delay": "countdown deferby",
    "env": "environment variables vars",
    "forEach": "loop matrix withitems withparam",
    "labels": "queue queuename routingkey hosts runson nodeselector",
    "limits": "concurrency pool mutex lock resourcegroup",
    "maxRetryDelay": "retrybackoffmax",
    "name": "title",
    "needs": "after depends dependson requires runafter upstream",
    "notify": "mailto email notifications",
    "onlyIf": "if condition",
    "overlap": "concurrencypolicy maxinstances",
    "params": "inputs parameters with",
    "retries": "retry maxretries backofflimit retrycount maxretrycount retrylimit attempts maxattempts",
    "retryDelay": "defaultretrydelay retrydelayseconds retryinterval",
    "retryOn": "autoretryfor",
    "returns": "output outputs register",
    "schedule": "cron every scheduleinterval",
    "startAt": "eta runat runafter deferuntil",
    "startWithin": "expires startingdeadlineseconds",
    "stopAfter": "failfast anyerrorsfatal",
    "tasks": "steps jobs",
    "timeout": "timelimit softtimelimit jobtimeout executiontimeout activedeadlineseconds",
    "type": "executor",
    "user": "becomeuser runas runasuser",
    "when": "triggerrule",
    "workflow": "steps tasks",
}


def fields_for(word: str) -> list[str]:
    """Return the fields that do what this word does in Celery, Ansible, Airflow and other tools."""
    spellings = {word.lower().replace("_", "").replace("-", ""), bare_name(word)}
    return [field for field, words in _IN_OTHER_TOOLS.items() if spellings.intersection(words.split())]


def bare_name(word: str) -> str:
    """Return a field's name in lower case, without separators and without the prefix `task` or `job`."""
    return re.sub(r"^(task|job)(?=..)|[_-]", "", word.lower())
