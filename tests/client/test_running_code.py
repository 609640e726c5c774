"""A process sends the code that it runs, or says that it can't. Each test is a program whose files are replaced."""

import os
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

pytestmark = pytest.mark.long

Run = Callable[..., list[str]]
APPLICATION = {
    "tasks.py": """
import os
from dts_client import submittable

@submittable(files={"root": os.environ["ROOT"], "include": ("*.py", "data.txt")})
def charge():
    return "old"
""",
    "views.py": "def pay():\n    return 'old'\n",
    "prices.py": "UNIT = 'old'\n",
    "data.txt": "old",
}
PROGRAM = """
import importlib, io, os, sys, warnings
from dts_client import Client, Rejected, bundles
from dts_client.bundle_format import Reader

class Sent(Exception): pass

def show(files, *_):
    listed = Reader(files.bundle_id, io.BytesIO(files.pack())).files()
    raise Sent(" ".join(entry.path for entry, content in listed if b"new" in b"".join(content)) or "old")

def send(submit=lambda: tasks.charge.submit()):
    with warnings.catch_warnings(record=True) as warned:
        warnings.simplefilter("always")
        try:
            submit()
        except (Sent, Rejected) as outcome:
            print(outcome, *(["warned"] if any("Restart" in str(w.message) for w in warned) else []), flush=True)

def sh(script):
    assert os.system(script) == 0

def pull(files="*.*"):
    # The times of files are coarse.
    sh(f"sleep .05; sed -i s/old/new/ {files}")

bundles.send_pieces = show
sys.path[0] = os.path.abspath(os.environ["ROOT"])
"""
ALL_NEW = "data.txt prices.py tasks.py views.py"


@pytest.fixture
def run(tmp_path: Path) -> Run:
    """Runs a program, and returns for each of its submissions which files were new."""
    (release := tmp_path / "v1").mkdir()
    (tmp_path / "current").symlink_to("v1")
    for name, text in APPLICATION.items():
        (release / name).write_text(text)

    def run(program: str, start: str = "", **env: str) -> list[str]:
        command = [sys.executable, "-B", "-c", start + PROGRAM + program]
        env = {**os.environ, "ROOT": ".", "DTS_API_URL": "http://dts.invalid", **env}
        return subprocess.check_output(command, cwd=release, env=env, text=True, timeout=120).splitlines()

    return run


def test_a_process_sends_its_old_files_until_it_restarts(run: Run) -> None:
    assert run("import tasks; pull(); send(); send(tasks.charge.step().submit)") == ["old warned"] * 2
    assert run("import tasks; send()") == [ALL_NEW]


@pytest.mark.parametrize(
    ("program", "sent"),
    [
        ("pull(); os.wait() if os.fork() else send()", ["old warned"]),
        ("import prices; pull('prices.py'); send()", ["old warned"]),
        ("pull('tasks.py'); import prices; send()", ["old warned"]),
        ("pull('prices.py'); import prices; send()", ["prices.py"]),
        ("pull('prices.py'); send(); pull(); send()", ["prices.py", "old warned"]),
        ("sh('cp -p tasks.py ..'); pull(); sh('touch -r ../tasks.py *'); send()", ["old warned"]),
        ("sh('touch *'); send()", ["old"]),
        ("pull(); sh('mv data.txt other.txt'); send()", ["old warned"]),
        ("sh('mv tasks.py jobs.py'); send()", ["old warned"]),
        ("sh('rm -r ../v1'); send()", ["old warned"]),
        ("pull(); send(); sh('sed -i s/new/old/ *'); send()", ["old warned", "old"]),
        ("pull(); importlib.reload(tasks); send(); sh('echo > tasks.py'); send()", [ALL_NEW, f"{ALL_NEW} warned"]),
        ("pull('data.txt'); sh('echo new > script.py'); send()", ["data.txt script.py"]),
        ("sh('echo 1 > data.txt'); send(); sh('echo new > data.txt'); pull(); send()", ["old", "data.txt warned"]),
        ("pull('*.py'); send(); pull('data.txt'); send()", ["old warned", "data.txt warned"]),
        ("pull(); send(lambda: Client().submit('python tasks.py', files=['.']))", [ALL_NEW]),
    ],
)
def test_the_earlier_files_are_sent_only_if_an_imported_one_differs(run: Run, program: str, sent: list[str]) -> None:
    assert run(f"import tasks; {program}") == sent


def test_a_link_to_a_new_release_does_not_change_what_is_sent(run: Run, tmp_path: Path) -> None:
    program = "import tasks; sh('cp -r . ../v2; ln -sfn v2 ../current'); send(); pull('../v2/*'); send()"
    assert run(program, ROOT=str(tmp_path / "current")) == ["old", "old warned"]


@pytest.mark.parametrize(
    ("program", "file"),
    [
        ("import tasks; pull(); import prices; send()", "tasks.py"),
        ("import views; pull(); import tasks; send()", "views.py"),
        ("import prices; pull(); import tasks; send()", "prices.py"),
        ("import views; pull(); send(lambda: Client().submit(views.pay, files=['.']))", "views.py"),
        ("import tasks; pull(); send(tasks.charge.options(files=['.']).submit)", "tasks.py"),
        (
            "import views; pull(); sh('sleep .1'); os.fork() and exit(os.wait()[1]); import tasks; send()",
            "views.py",
        ),
    ],
)
def test_a_process_without_a_copy_of_its_code_asks_for_a_restart(run: Run, program: str, file: str) -> None:
    (error,) = run(program)
    assert error.startswith(f"files: {file} changed after this process started")
    assert "Restart the process" in error


def test_a_module_that_was_written_before_its_import_is_sent(run: Run) -> None:
    assert run("pull(); import views; import tasks; send()") == [ALL_NEW]


@pytest.mark.parametrize(
    ("start", "sent"),
    [
        pytest.param("import logging, prices; pull(); load('tasks')", "files: prices.py changed", id="first request"),
        pytest.param("import prices; pull(); import logging; load('tasks')", "files: prices.py changed", id="bare"),
        pytest.param("import logging; pull(); import prices, tasks", ALL_NEW, id="notebook"),
        pytest.param("import logging; pull(); load('wsgi')", ALL_NEW, id="reloaded server"),
        pytest.param("pull(); import logging, prices; load('tasks')", ALL_NEW, id="exec after a pull"),
    ],
)
def test_a_module_from_before_the_client_must_be_older_than_its_import(
    run: Run, tmp_path: Path, start: str, sent: str
) -> None:
    (tmp_path / "v1/wsgi.py").write_text("import prices, tasks")
    helpers = "import os; from importlib import import_module as load\n"
    helpers += "def pull(): os.system('sleep .1; sed -i s/old/new/ *.*')\n"
    assert run("import tasks; send()", helpers + start)[0].startswith(sent)


@pytest.mark.needs("git")
def test_a_template_that_was_once_deployed_alone_stays_with_its_code(run: Run) -> None:
    program = "import tasks; sh('echo older > data.txt; git add .'); send(); pull(); sh('git add .'); send()"
    written = "sh('sleep .05; echo new > data.txt'); send()"
    assert run(f"sh('git init -q'); {program}; {written}") == ["old", "old warned", "data.txt warned"]


def test_a_missing_file_is_still_an_error(run: Run) -> None:
    assert "'data.txt' matches no file" in run("import tasks; sh('rm data.txt'); send()")[0]


def test_the_backend_for_django_sends_the_old_files_too(run: Run, tmp_path: Path) -> None:
    (tmp_path / "v1/tasks.py").write_text(
        "from dts_client.django import base\n@base.task\ndef charge():\n    return 'old'\n"
    )
    program = """
from django.conf import settings
settings.configure(TASKS={"default": {"BACKEND": "dts_client.django.Backend", "OPTIONS": {"files": ["."]}}})
import tasks; pull(); send(tasks.charge.enqueue)
"""
    assert run(program) == ["old warned"]


def test_an_edited_script_sends_the_data_that_it_has_just_written(run: Run, tmp_path: Path) -> None:
    (tmp_path / "v1/script.py").write_text(PROGRAM + "import tasks; pull('tasks.py data.txt'); send()")
    # The script has the word "new" from the start.
    assert run("os.execv(sys.executable, [sys.executable, 'script.py'])") == ["data.txt script.py warned"]


def test_the_warning_names_the_data_files_that_are_held_back(run: Run) -> None:
    program = "import tasks; pull(); warnings.warn = lambda text, *_, **__: print(text); send()"
    assert run(program)[0].startswith("data.txt, tasks.py changed")
