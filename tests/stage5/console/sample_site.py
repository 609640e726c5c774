"""A real `dts server` with three machines, releases and a crontab, for looking at the console.

python -m tests.stage5.console.sample_site serve FOLDER            until Ctrl-C; FOLDER/site.json has address and tokens
python -m tests.stage5.console.sample_site shoot FOLDER / /jobs    pictures in FOLDER; --as runner, --language zh-CN
"""

import argparse
import base64
import json
import re
import signal
from contextlib import suppress
from pathlib import Path
from typing import Any

from dts_tools.lab.until import until
from tests.stage5.agents.joined.servers import Site
from tests.stage5.automation.jobs.console.sample_jobs import OTHERS, RELEASE, REPORT
from tests.stage5.console.chromium import chromium
from tests.stage5.console.login import log_in

INSTALL = """seq -f "unpacking shop-$PARAM_VERSION, part %g of 60" 60
if [ "$PARAM_VERSION ${TASK_ID##*.}" = "1.4.2 1" ]; then echo "tar: shop: No space left on device" >&2; exit 2; fi
echo "shop $PARAM_VERSION is running"
"""
BUILD = {"content": 'echo "built $PARAM_VERSION" | tee "$TASK_ARTIFACTS/build.txt"'}
ROLL_OUT = {"content": INSTALL, "needs": ["build"], "onEach": True, "labels": {"role": "web"}}
ANNOUNCE = {"content": "echo released", "needs": ["install"]}
SALES = """echo eu,18240 > "$TASK_ARTIFACTS/sales.csv"; echo '{"orders": 412}' > "$TASK_RETURN"; echo 412 orders"""
JOBS: dict[str, dict[str, Any]] = {
    "release": RELEASE | {"workflow": {"tasks": {"build": BUILD, "install": ROLL_OUT, "announce": ANNOUNCE}}},
    "report": REPORT | {"task": {"content": SALES, "returns": "json"}},
    "migrate": {"description": "Change the schema", "task": {"content": "echo done"}, "approval": {"role": "operator"}},
}
COMMANDS = {"-": "echo HTTP 503 from the supplier; exit 3", ">": "while sleep 5; do echo indexed 500 products; done"}
CRONTAB = """*/5 * * * * echo 'queue is empty'
17 */12 * * * sleep 1 && echo 'no certificate is due'
45 1 * * * df -h / | awk '{print $5}'
"""
SCREENS = {"wide": (1400, 900), "phone": (390, 844)}


def fill(site: Site) -> dict[str, str]:
    """Join machines, and store and run jobs. Returns a token for each role."""

    def call(method: str, path: str, body: object = None) -> Any:
        answer = site.request(method, f"/api/v1/{path}", body)
        assert answer.status < 300, answer.data
        return answer.json()

    def release(version: str) -> None:
        path = "workflows/" + call("POST", "jobs/release/runs", {"params": {"version": version}})["workflowId"]
        until(lambda: call("GET", path)["status"] in ("SUCCESS", "FAILED"), 120, 0.5)

    for name in ("web1", "web2", "db1"):
        site.join(name, f"role={name[:-1]}")
    for job_id, definition in JOBS.items():
        call("PUT", f"jobs/{job_id}", definition)
    for job_id, description, cron, results in OTHERS:
        task = {"content": COMMANDS.get(results[-1:], "echo done"), "labels": {"role": "db"}}
        schedule = {"schedule": {"cron": cron}} if cron else {}
        call("PUT", f"jobs/{job_id}", {"description": description, "task": task, **schedule})
        if results:
            call("POST", f"jobs/{job_id}/runs", {})
    call("POST", "jobs/report/runs", {"params": {"day": "yesterday"}})
    call("POST", "jobs/migrate/runs", {})
    site.server.succeeds("schedule", "import", "-", "--user", "--drop-users", "--label=dts.agent=web1", given=CRONTAB)
    release("1.4.1")
    release("1.4.2")
    people = [{"name": "ops", "role": "operator"}, {"name": "sales", "role": "runner", "jobs": ["report", "release"]}]
    return {"admin": site.server.token} | {str(who["role"]): call("POST", "tokens", who)["token"] for who in people}


def serve(folder: Path) -> None:
    """Run the site. A second start has the same data, but no machines."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    file = folder / "site.json"
    with suppress(KeyboardInterrupt), Site(folder) as site:
        site.start()
        tokens = json.loads(file.read_text()) if file.exists() else fill(site)
        file.write_text(json.dumps(tokens | {"url": site.url}))
        print("ready:", site.url, flush=True)  # noqa: T201
        signal.pause()


def shoot(folder: Path, paths: list[str], role: str, language: str) -> None:
    """Save each whole page for each screen, light and dark."""
    site = json.loads((folder / "site.json").read_text())
    name, _, value = log_in(site["url"].removeprefix("http://"), site[role]).partition("=")
    with chromium(language=language) as chrome:
        send = chrome.execute_cdp_cmd
        send("Network.setCookie", {"name": name, "value": value, "url": site["url"]})
        for path in paths:
            chrome.get(site["url"] + path)
            stem = "-".join([role, *re.findall(r"\w+", path)])
            for screen, (width, height) in SCREENS.items():
                metrics = {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": False}
                send("Emulation.setDeviceMetricsOverride", metrics)
                for scheme in ("light", "dark"):
                    send(
                        "Emulation.setEmulatedMedia", {"features": [{"name": "prefers-color-scheme", "value": scheme}]}
                    )
                    file = folder / f"{stem}-{screen}-{scheme}.png"
                    taken = send("Page.captureScreenshot", {"captureBeyondViewport": True})
                    file.write_bytes(base64.b64decode(taken["data"]))
                    print(file)  # noqa: T201


if __name__ == "__main__":
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("action", choices=("serve", "shoot"))
    parser.add_argument("folder", type=Path)
    parser.add_argument("paths", nargs="*")
    parser.add_argument("--as", dest="role", choices=("admin", "operator", "runner"), default="admin")
    parser.add_argument("--language", default="en")
    given = parser.parse_args()
    if given.action == "serve":
        serve(given.folder.resolve())
    else:
        shoot(given.folder, given.paths, given.role, given.language)
