"""The task store in Redis, the single source of truth: its keys, its Lua scripts, and the classes that call them."""

SCRIPT_BATCH_SIZE = 200
"""The most tasks per script call. The number is limited because Redis serves no other client while a script runs."""
