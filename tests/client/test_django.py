"""The backend for Django's tasks, in a new project that follows docs/django.md."""

import os
import re
import subprocess
import sys
from pathlib import Path

import django
import pytest

from tests.stage5.agents.joined.servers import Site

pytestmark = pytest.mark.long

PAGE = Path(__file__).parents[2] / "docs" / "django.md"
TASKS = """
@task(takes_context=True)
async def flaky(context, about):
    if context.attempt == 1:
        raise ConnectionError
    return [context.task_result.id, about]

@task
def by_id(value):
    return {7: value}

import dataclasses, decimal
from django.db.models import TextChoices

State = TextChoices("State", "OPEN PAID")

@dataclasses.dataclass
class Bill:
    amount: decimal.Decimal
    state: State = State.OPEN

@task
def totals(amounts: dict[State, decimal.Decimal]) -> dict[State, decimal.Decimal]:
    return amounts

@task
def pay(bill: Bill, note=None) -> Bill:
    assert bill.state.label == "Open"
    return Bill(bill.amount, State.PAID)

@task(takes_context=True)
def label(context, states: tuple[State, ...]):
    return [type(states).__name__, states[0].label]

@task(takes_context=True)
def add(context, first: Bill, second: Bill):
    return context.task_result.args[0].amount + first.amount + second.amount
"""
PROGRAM = """
import asyncio, collections, datetime, decimal, unittest, uuid
from django.contrib.auth.models import User
from django.tasks.exceptions import TaskResultDoesNotExist
from django.utils import timezone
from dts_client import Client, Rejected, TaskFailed
from mysite.tasks import Bill, State, add, by_id, flaky, label, pay, totals, welcome
from django.db.models import IntegerChoices, TextChoices
from django.utils.safestring import mark_safe

client, raises = Client(), unittest.TestCase().assertRaisesRegex

def ended(result):
    client.wait(result.id, 120)
    result.refresh()
    return result

good = ended(welcome.enqueue(User.objects.create(username="ann").pk))
assert (good.errors, good.status) == ([], "SUCCESSFUL"), good
assert (good.return_value, welcome.get_result(good.id).args) == ("Welcome, ann", [1])
assert good.enqueued_at <= good.finished_at

bad = ended(welcome.enqueue(user_id="x"))
assert (bad.status, bad.attempts, bad.errors[0].exception_class) == ("FAILED", 1, ValueError), bad
assert "in welcome" in bad.errors[0].traceback.rpartition("call last):")[2].splitlines()[1]

twice = ended(asyncio.run(flaky.aenqueue(about=3)))
assert (twice.attempts, twice.return_value) == (2, [twice.id, 3]), twice

red, low = TextChoices("Colour", "RED").RED, IntegerChoices("Level", "LOW").LOW
values = [mark_safe("<b>"), red, low, True, b"a", range(2), collections.Counter("a"), {1: 2, red: 3, None: 4}]
plain = ["<b>", "RED", 1, True, "a", [0, 1], {"a": 1}, {"1": 2, "RED": 3, "null": 4}]
assert repr(ended(by_id.enqueue(values)).return_value) == repr({"7": plain})
values.insert(0, values)
typed = [{1: 1, "1": 2}, {2: b"a"}, bytes([255]), uuid.uuid4(), timezone.localtime()]
assert repr(ended(by_id.enqueue(typed)).return_value) == repr({7: typed})
assert ended(by_id.enqueue([red, typed[-1]])).return_value == {7: ["RED", typed[-1]]}
assert [state.label for state in ended(totals.enqueue({State.PAID: decimal.Decimal(1)})).return_value] == ["Paid"]
assert ended(label.enqueue((State.PAID,))).return_value == ["tuple", "Paid"]
bill = Bill(decimal.Decimal("1.10"))
paid = ended(pay.enqueue(bill, note=typed[2]))
assert (paid.args, paid.kwargs, paid.return_value.state.label) == ([bill], {"note": typed[2]}, "Paid"), paid
assert ended(add.enqueue(bill, second=bill)).return_value == decimal.Decimal("3.30")
for wrong, why in ((bill, "Annotate its class"), (values, "contains itself")):
    with raises(Rejected, why):
        by_id.enqueue(value=wrong)
with raises(Rejected, 'Pass "".join.value.'):
    client.call("builtins:len", mark_safe("<b>"))
assert client.call("builtins:len", "".join(mark_safe("<b>"))).spec.args == ["<b>"]

tomorrow = timezone.now().replace(microsecond=0) + datetime.timedelta(days=1)
later = welcome.using(run_after=tomorrow, priority=100, queue_name="mail").enqueue(1)
spec = client.task(later.id).spec
assert (later.status, spec.priority, spec.labels) == ("READY", 9, {"queue": "mail"})
assert welcome.get_result(later.id).task == later.task
client.cancel(later.id)
assert ended(later).errors[0].exception_class is TaskFailed

with raises(Rejected, "mysite.tasks.welcome: args.0.: .* no type User"):
    welcome.enqueue(User())
with raises(TypeError, "mysite.tasks.welcome: missing"):
    welcome.enqueue()
for other in ("unknown", "not/an id", client.submit("true").task_id):
    with raises(TaskResultDoesNotExist, other):
        welcome.get_result(other)
"""
UNIT_TEST = """
from django.contrib.auth.models import User
from django.test import TestCase
from dts_client.testing import LocalTasks
from mysite.tasks import Bill, State, pay, welcome

class Welcome(TestCase):
    def test_it_sees_the_rows_of_the_test(self):
        with LocalTasks():
            result = welcome.enqueue(User.objects.create(username="bo").pk)
            result.refresh()
            assert pay.get_result(pay.enqueue(Bill(1)).id).return_value.state is State.PAID
        assert result.return_value == "Welcome, bo"
"""


def for_this_django(code: str) -> str:
    return code if django.VERSION >= (6, 0) else code.replace("django.tasks", "django_tasks")


def test_a_new_project_runs_its_tasks_on_an_agent_and_in_its_tests(site: Site, tmp_path: Path) -> None:
    def python(*words: str) -> None:
        env = os.environ | {"DTS_API_URL": site.url, "DTS_API_TOKEN": site.server.token, "DTS_API_CA": site.ca or ""}
        subprocess.run([sys.executable, *words], cwd=tmp_path, env=env, check=True, timeout=240)

    settings, tasks = re.findall(r"```python\n(.*?)```", PAGE.read_text(), re.DOTALL)[:2]
    python("-m", "django", "startproject", "mysite", ".")
    with (tmp_path / "mysite/settings.py").open("a") as file:
        file.write(f"{settings}\nTASKS['default']['QUEUES'] = ['default', 'mail']\n")
        file.write(f"DATABASES['default']['NAME'] = '{tmp_path}/db.sqlite3'\n")
    (tmp_path / "mysite/tasks.py").write_text(for_this_django(tasks + TASKS))
    (tmp_path / "program.py").write_text(for_this_django(PROGRAM))
    (tmp_path / "test_welcome.py").write_text(UNIT_TEST)
    python("manage.py", "migrate", "-v0")
    python("manage.py", "shell", "-c", "import program")
    python("manage.py", "test", "test_welcome")
