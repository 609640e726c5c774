"""The old names that the store's Lua modules have offered. The scripts of other packages may still use them."""

RENAMED_IN_LUA = {
    "hooks": {"fields_settle": "fields_ending", "reserve_room": "reserve_capacity", "reserve_turn": "reserve_score"},
    "lib.attempts": {"give_up": "record_dead_task", "hold": "add_in_flight", "let_go": "remove_in_flight"},
    "lib.ending": {"settle": "release_and_notify"},
    "lib.history": {"where_of": "agent_json"},
    "lib.leader": {"fenced": "reject_if_stale"},
    "lib.limits": {
        "check_lines": "check_wait_queues",
        "look_for_place": "park_or_wake",
        "next_in_limit": "wake_next",
        "take_places": "take_slots",
    },
    "lib.parking": {"wake": "unpark"},
    "lib.queue": {
        "LOOK_AGAIN": "RECHECK_MS",
        "ready": "add_ready",
        "ready_at": "add_ready_at",
        "ring": "send_wakeup",
        "turn": "due_and_priority",
        "wait_in_turn": "enqueue",
    },
    "lib.status": {"begin": "startable"},
    "lib.time": {"began": "iso_ago"},
}
"""The module -> the old name -> the new one."""
