"""An agent written only from the gateway's README, with the standard library: tiny_agent.py URL TOKEN NAME.

It runs one command at a time. Its fence is the timer that kills the command; a real one also works if the agent dies.
"""

import base64
import contextlib
import hashlib
import json
import os
import secrets
import signal
import subprocess
import sys
import threading
import time
import urllib.error
import urllib.request
from typing import Any

URL, TOKEN, NAME = sys.argv[1:]
CREDENTIAL, BOOT = secrets.token_urlsafe(32), secrets.token_hex(16)
PIECE = 512 * 1024
running: dict[tuple[str, int], subprocess.Popen[bytes]] = {}
cancelled: set[tuple[str, int]] = set()
waiting: list[dict[str, Any]] = []
held: list[dict[str, Any]] = []
news = threading.Event()


def post(name: str, **body: Any) -> Any:
    headers = {"Authorization": f"Bearer {CREDENTIAL}", "Content-Type": "application/json"}
    request = urllib.request.Request(f"{URL}/agent/v1/{name}", json.dumps(body).encode(), headers)
    while True:
        try:
            with urllib.request.urlopen(request, timeout=35) as answer:
                return json.load(answer)
        except urllib.error.HTTPError as error:
            if error.code < 500 and error.code != 429:
                end(f"{name}: {json.load(error)['detail']}")
        except OSError:
            pass
        threading.Event().wait(0.2)


def kill(process: subprocess.Popen[bytes]) -> None:
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)


def end(why: str) -> None:
    for process in list(running.values()):
        kill(process)
    sys.stderr.write(f"{why}\n")
    os._exit(1)


def renew(lease: Any, sent: float) -> None:
    number = 0
    while True:
        fence = threading.Timer(sent + 0.9 * lease["seconds"] - time.monotonic(), end, ["the lease is over"])
        fence.start()
        threading.Event().wait(lease["renewEvery"])
        sent, number = time.monotonic(), number + 1
        heartbeat = {"number": number, "running": len(running), "free": 1 - len(running)}
        lease = post("renew", boot=BOOT, heartbeat=heartbeat | {"waiting": list(waiting), "held": list(held)})
        fence.cancel()


def poll() -> None:
    version = ""
    while True:
        state = post("poll", boot=BOOT, version=version, wait=25)
        version, waiting[:] = state["version"], state["assigned"]
        cancelled.update((one["taskId"], one["attempt"]) for one in state["cancel"])
        for attempt, process in list(running.items()):
            if attempt in cancelled:
                kill(process)
        if state["drain"] and waiting:
            post("report", boot=BOOT, returned=waiting)
            waiting.clear()
        news.set()


def run(attempt: dict[str, Any], task: Any) -> None:
    key, content = (task["taskId"], task["attempt"]), task["content"]
    process = running[key] = subprocess.Popen(
        ["sh", "-c", content, "sh", *task["args"]] if isinstance(content, str) else [*content, *task["args"]],
        env={"PATH": os.environ["PATH"], **task["env"]},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        start_new_session=True,
    )
    if key in cancelled:
        kill(process)
    try:
        output = process.communicate(timeout=task["timeout"])[0]
        reason = "CANCELLED" if key in cancelled else "EXIT_CODE" if process.returncode else None
    except subprocess.TimeoutExpired:
        kill(process)
        output, reason = process.communicate()[0], "TIMEOUT"
    kill(running.pop(key))
    kept = output[: task["outputLimit"]]
    for offset in range(0, len(kept), PIECE):
        piece = base64.b64encode(kept[offset : offset + PIECE]).decode()
        post("output", chunks=[attempt | {"boot": BOOT, "offset": offset, "logBase64": piece}])
    status = {None: "SUCCESS", "CANCELLED": "CANCELLED"}.get(reason, "FAILED")
    result = {"status": status, "reason": reason, "exitCode": process.returncode, "outputBytes": len(output)}
    result |= {"result": output[:4096].decode(errors="replace"), "boot": BOOT, "offset": len(kept)}
    post("report", boot=BOOT, ends=[attempt | result])


post("join", token=TOKEN, agent=NAME, credentialHash=hashlib.sha256(CREDENTIAL.encode()).hexdigest())
asked = time.monotonic()
first = post("lease", boot=BOOT, info={"slots": 1, "types": ["SHELL"], "pid": os.getpid()})
threading.Thread(target=renew, args=[first, asked], daemon=True).start()
threading.Thread(target=poll, daemon=True).start()
started: list[dict[str, Any]] = []
while news.wait():
    news.clear()
    for one in [one for one in waiting if one not in started]:
        held[:] = [one]
        (grant,) = post("start", boot=BOOT, attempts=[one])["grants"]
        if grant["answer"] in ("OK", "SAME"):
            started.append(one)
            run(one, grant["task"])
        held.clear()
