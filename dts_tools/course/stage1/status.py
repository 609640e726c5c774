"""1.2: say what is going on."""

from dts_tools.course.check_run import WITHIN, CheckRun
from dts_tools.course.step import SourceRef, Step

BINARY = r'printf "caf\351 \000\377"'
"""A command whose output is not UTF-8."""


def check(trial: CheckRun) -> None:
    """Look at the hash while a command runs, after a success and after a failure."""
    trial.start()
    slow = trial.push(trial.task("slow", "sleep 0.5; echo done", held=True))
    trial.expect("began", trial.runs(slow, 1))
    trial.expect("running", trial.fields(slow, status="RUNNING"), within=0.5)
    slow.go_on()
    trial.expect("done", trial.fields(slow, status="SUCCESS", exitCode="0"))
    complaint = f"no customer {trial.word()}"
    bad = trial.push(trial.task("bad", f"echo {complaint} >&2; exit 3"))
    trial.expect("failed", trial.fields(bad, status="FAILED", exitCode="3"))
    trial.expect("stderr", trial.fields(bad, result=f"{complaint}\n"), within=0.5)
    both = trial.push(trial.task("both", "echo half; echo no more >&2; exit 1"))
    trial.wait_for(trial.fields(both, status="FAILED"), WITHIN)
    trial.expect("both", trial.fields(both, result="half\nno more\n"), within=0.5)
    _only_the_exit_code_decides(trial)
    binary = trial.push(trial.task("binary", BINARY))
    trial.expect("binary", trial.fields(binary, status="SUCCESS"))


def _only_the_exit_code_decides(trial: CheckRun) -> None:
    warns = trial.push(trial.task("warns", "echo warning >&2; echo done"))
    trial.expect("warned", trial.fields(warns, status="SUCCESS"))
    trial.expect("order", trial.fields(warns, result="warning\ndone\n"))
    for code, status in (("0", "SUCCESS"), ("4", "FAILED")):
        quiet = trial.push(trial.task("quiet", f"exit {code}"))
        trial.expect("quiet", trial.fields(quiet, status=status, exitCode=code), code=code, status=status)
    trial.expect("signal", trial.fields(trial.push(trial.task("killed", "kill -9 $$")), status="FAILED"))


def show(trial: CheckRun) -> None:
    """A task runs, and its hash is empty."""
    trial.start()
    task = trial.push(trial.task("report", "sleep 60"))
    trial.await_(trial.runs(task, 1))
    trial.ask("show.ask")
    trial.see(trial.nothing(task))
    trial.tell("show.end")


STEP = Step("status", check, show, (SourceRef("common/domain/status.py", "TRANSITIONS"),))
