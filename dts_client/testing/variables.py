"""The variables that an agent gives to an attempt, and the folders that they name."""

import shutil
import tempfile
from collections.abc import Sequence
from pathlib import Path

from dts_client.checkpoints import DROPPED, FLAWS, READ_BYTES, VARIABLE, BadProgress, TaskProgress, parse_value
from dts_client.marks import plain
from dts_client.outcomes import to_json
from dts_client.status import Status
from dts_client.task_rules import LARGEST_VALUE
from dts_client.testing.records import Record, now


def prepare_attempt(record: Record, needs: Sequence[Record], parent: str) -> dict[str, str]:
    """Create the folders of the task's current attempt in `parent`, and return its variables."""
    task, folder = record.task, Path(tempfile.mkdtemp(dir=parent))
    record.artifacts = folder / "artifacts"
    record.artifacts.mkdir()
    if task["progress"]:
        (folder / "progress").write_bytes(f"{task['progress']['text']}\n".encode())
    for need in needs:
        _write_result(need, folder / "needs" / need.task_id.removeprefix(f"{task['workflow']}."))
    kind, run_id = ("workflows", task["workflow"]) if task.get("workflow") else ("tasks", record.task_id)
    return {
        "TASK_RUN": run_id,
        "TASK_RUN_URL": f"http://dts.invalid/{kind}/{run_id}",
        VARIABLE: str(folder / "progress"),
        **task["env"],
        "TASK_ID": record.task_id,
        "TASK_ATTEMPT": str(task["attempt"]),
        "TASK_NAME": task["name"],
        "TASK_ARTIFACTS": str(record.artifacts),
        "DTS_AGENT": task["agent"],
        "DTS_BOOT": "test",
        **({"TASK_NEEDS": str(folder / "needs")} if needs else {}),
        **({"TASK_FILES": str(Path.cwd())} if task["files"] else {}),
    }


def keep_progress(record: Record, variables: dict[str, str]) -> None:
    """Store the value that the attempt with these variables has left, or the warning about it."""
    task = record.task
    try:
        text = parse_value(Path(variables[VARIABLE]).read_bytes()[:READ_BYTES])
    except BadProgress as error:
        record.update(warnings=[{"kind": DROPPED, "message": FLAWS[str(error)]}])
    except OSError:
        pass
    else:
        if text and text != (task["progress"] or {}).get("text"):
            record.update(progress=TaskProgress(text, task["attempt"], now()).document())


def _write_result(need: Record, folder: Path) -> None:
    (folder / "artifacts").mkdir(parents=True, exist_ok=True)
    if need.artifacts and need.artifacts.is_dir():
        shutil.copytree(need.artifacts, folder / "artifacts", symlinks=True, dirs_exist_ok=True)
    returned = to_json(plain(need.task["returned"])) if need.status is Status.SUCCESS else None
    files = {"status": need.status, "exitCode": need.task["exitCode"], "output": None, "returned": returned}
    if returned and len(to_json(need.task["returned"]).encode()) > LARGEST_VALUE:
        del files["returned"]
    for name, value in files.items():
        (folder / name).write_bytes(b"" if value is None else f"{value}\n".encode())
    (folder / "log").symlink_to("output")
