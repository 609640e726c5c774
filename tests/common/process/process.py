"""A process in which libraries log, warn and fail. All lines must be in JSON.

python -m tests.common.process.process
"""

import logging
import threading
import warnings

from common.process import logs

LIBRARIES = ("kazoo.client", "kafka.conn", "gunicorn.error", "werkzeug", "rpyc.core", "asyncio")


def main() -> None:
    logs.to_stderr("info", "json", logs.LogSource("agent", "agent-1"))
    for name in LIBRARIES:
        logging.getLogger(name).setLevel(logging.INFO)
        logging.getLogger(name).error("trouble\nin %s", name)
    logging.getLogger("third.party").warning("did it", extra={"task_id": "t-1", "colour": "red"})
    logging.getLogger("third.party").debug("too much")
    try:
        raise ValueError("caught")
    except ValueError:
        logging.getLogger("third.party").exception("failed")
    warnings.warn("old\nways", stacklevel=1)
    thread = threading.Thread(target=lambda: 1 / 0)
    thread.start()
    thread.join()
    raise RuntimeError("the end")


if __name__ == "__main__":
    main()
