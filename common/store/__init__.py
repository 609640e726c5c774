"""The task store in Redis, the single source of truth: its keys, its Lua scripts, and the classes that call them."""

BATCH = 200
"""Tasks per script call. It is limited because Redis serves no other client while a script runs."""
