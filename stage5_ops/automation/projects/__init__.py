"""Stores, adds and removes projects, for `dts apply` and for the plug-in stage5_ops.system.projects."""
