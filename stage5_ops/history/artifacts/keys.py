"""The Redis keys of uploads."""

VALUE = "value:"
KEYS = {f"{VALUE}<taskId>:<n>": ("hash", "a large value of attempt n, from its upload until its result is stored")}
"""The type and content of each key, for `dts doctor` and the documentation."""
