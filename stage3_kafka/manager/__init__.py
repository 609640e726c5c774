"""The task-manager: stores what agents report."""

from common.moved import names_of

__getattr__ = names_of("stage3_kafka.manager.manager", folders=__path__)
