"""Serves a System of release 0.25.0. It runs as a script in that release's folder, and gets the URL of a Redis.

Each line of its input is a call in JSON. The call `start` makes a new System.
"""

import json
import logging
import runpy
import sys
import traceback
from importlib import import_module
from pathlib import Path

from redis import Redis


def main() -> None:
    logging.disable(logging.WARNING)
    system_class = runpy.run_path(str(Path(__file__).with_name("system.py")))["System"]
    owed_scan = import_module("stage5_ops.automation.gaps.services").LeftOutScan
    doubt = import_module("stage5_ops.automation.gaps.restore").mark_unknown_days
    redis = Redis.from_url(sys.argv[1], decode_responses=True)
    system = None
    for line in sys.stdin:
        name, args, options = json.loads(line)
        try:
            if name == "start":
                system = system_class(redis, *args, owed_scan, doubt)
                reply = {"result": None}
            else:
                reply = {"result": getattr(system, name)(*args, **options)}
        except Exception:  # noqa: BLE001 - the test raises it
            reply = {"error": traceback.format_exc()}
        print(json.dumps(reply), flush=True)  # noqa: T201


if __name__ == "__main__":
    main()
