"""Runs a whole stage as processes on this machine."""

from common.moved import names_of

__getattr__ = names_of("dts_tools.lab.cluster.cluster", folders=__path__)
