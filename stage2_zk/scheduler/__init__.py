"""The scheduler: runs for election and, while it leads, gives tasks to agents."""

from common.moved import names_of

__getattr__ = names_of("stage2_zk.scheduler.scheduler", folders=__path__)
