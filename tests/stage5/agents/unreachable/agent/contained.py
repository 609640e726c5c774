"""The main process of a container, with the home in its argument. Its agent has recorded the boot `old`, and has died.

It prints an empty line when it is ready, and ends when it reads one.
"""

import os
import sys
from pathlib import Path

from stage5_ops.agents.unreachable.agent.boots import BootRecords
from stage5_ops.agents.unreachable.agent.container import lock_if_main_process
from stage5_ops.agents.unreachable.agent.machine import machine_identity

if __name__ == "__main__":
    home = Path(sys.argv[1])
    lock_if_main_process(home)
    records = BootRecords(home / "boots" / "db1", "old", machine_identity())
    records.open([])
    records.leave()
    os.write(1, b"\n")
    os.read(0, 1)
