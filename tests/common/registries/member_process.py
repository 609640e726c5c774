"""A process that is a member and a candidate, with a registry from the settings in its environment.

It prints each event as a line of JSON, with the seconds of CLOCK_MONOTONIC, which all processes of a machine share.
When its standard input is closed, it closes the registry and ends.

python -m tests.common.registries.member_process MEMBER BOOT
"""

import json
import os
import sys
import threading
import time
from typing import Any

from common.domain.term import Term
from dts_tools.testing.contracts.observers import ELECTION, GROUP, act
from tests.common.registries.registry_server import registry_by


def emit(event: str, at: float, **more: Any) -> None:
    # Write each line with a single call, because threads share the stream.
    sys.stdout.write(json.dumps({"event": event, "at": at, **more}) + "\n")
    sys.stdout.flush()


def main() -> None:
    member, boot = sys.argv[1:]
    registry = registry_by(os.environ)
    registration = registry.register(GROUP, member, {"boot": boot})
    over = threading.Event()

    def tell_proofs() -> None:
        before = 0.0
        while not over.wait(0.01):
            proved = registration.proved_until
            if proved != before:
                emit("proved" if proved else "unproved", time.monotonic(), until=proved)
            before = proved

    def lead(term: Term) -> None:
        emit("leads", time.monotonic(), epoch=term.epoch)
        acted = act(term, over)
        emit("lost", time.monotonic(), epoch=term.epoch, acted=acted)

    threading.Thread(target=tell_proofs, daemon=True).start()
    registry.campaign(ELECTION, member, lead)
    sys.stdin.read()
    emit("closing", time.monotonic())
    registry.close()
    over.set()
    emit("closed", time.monotonic())


if __name__ == "__main__":
    main()
