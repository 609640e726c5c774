"""Makes APIs and managers in the tests' process as strict about callers as real ones."""

import sys
import threading
import traceback

from common.domain.tracing import caller

OF_SERVERS = (
    "stage4_api.",
    "stage5_ops.",
    "common.features.",
    "common.process.service",
    "common.registries.",
    "common.rpc.",
    "common.service.",
)


def require_callers() -> None:
    """Require a caller in each thread that a server's code starts. The tests' own threads may use the store."""
    start = threading.Thread.start

    def mark_and_start(thread: threading.Thread) -> None:
        modules = (frame.f_globals.get("__name__", "") for frame, _ in traceback.walk_stack(sys._getframe(1)))
        starter = next((name for name in modules if name.partition(".")[0] not in sys.stdlib_module_names), "")
        of_api = getattr(threading.current_thread(), "needs_caller", False) and starter.startswith("gunicorn")
        vars(thread)["needs_caller"] = of_api or starter.startswith(OF_SERVERS)
        start(thread)

    threading.Thread.start = mark_and_start
    type(caller).required = property(
        lambda _: getattr(threading.current_thread(), "needs_caller", False), lambda *_: None
    )
