"""Methods and attributes that have moved to another class, or have another name."""

MEMBERS = {
    "common.store.keys:Keys": {
        "stage5_ops.automation.notifications.keys:NotificationKeys": (
            "notification notification_prefix notifications notifications_due"
        ),
    },
    "common.store.tasks:TaskStore": {
        "stage5_ops.automation.notifications.store:NotificationStore": (
            "counted deliver delivered notable notice notification notifications"
        ),
    },
}
"""The old class -> the new class, which is created from an object of the old one -> the names."""

RENAMED_MEMBERS = {
    "common.executors.commands": {"CommandRunner": {"command": "build_command", "give": "chown_to_task_user"}},
    "common.executors.containment.auto": {"AutoProcessGroups": {"enclose": "create_group"}},
    "common.executors.containment.cgroups": {"Hierarchy": {"kills": "supports_kill"}},
    "common.executors.containment.control_groups": {
        "ControlGroup": {
            "alone": "has_only_main_process",
            "left": "count_alive",
            "overrun": "describe_limits_reached",
            "rest": "mark_idle",
            "resume": "mark_busy",
        },
        "ControlGroups": {
            "enclose": "create_group",
            "rest": "mark_idle",
            "resume": "mark_busy",
            "take_back": "release_slot",
        },
    },
    "common.executors.containment.limits": {"LimitController": {"exceeded": "is_exceeded", "met": "read_hits"}},
    "common.executors.containment.process_group": {
        "ProcessGroup": {
            "alone": "has_only_main_process",
            "left": "count_alive",
            "overrun": "describe_limits_reached",
            "rest": "mark_idle",
            "resume": "mark_busy",
        },
        "ProcessGroups": {"enclose": "create_group"},
    },
    "common.executors.containment.process_trees": {
        "ProcessTree": {
            "alone": "has_only_main_process",
            "left": "count_alive",
            "overrun": "describe_limits_reached",
            "rest": "mark_idle",
            "resume": "mark_busy",
        },
        "ProcessTrees": {"boot": "boot_id", "enclose": "create_group", "nothing_adopted": "has_no_orphans"},
    },
    "common.executors.containment.slot": {
        "CgroupSlot": {
            "complete": "is_single_cgroup",
            "enter": "add_process",
            "exceeded": "check_limits_exceeded",
            "limit": "set_limits",
            "met": "read_limit_hits",
            "populated": "is_populated",
        }
    },
    "common.executors.containment.terminator": {"Terminator": {"clear": "kill_until_empty", "killed": "has_killed"}},
    "common.executors.directory": {"AttemptDirectories": {"give_back": "release"}, "ShortPathLink": {"to": "shorten"}},
    "common.features.queries.agents": {
        "AgentReader": {
            "held": "count_in_flight",
            "held_ids": "in_flight_ids",
            "holders": "agents_with_tasks",
            "shut": "cordoned_agents",
        }
    },
    "common.features.workflows.expansion": {"Agent": {"shut": "cordon_reason"}},
    "common.messaging.memory": {"MemoryBroker": {"held": "in_flight"}},
    "common.registries.campaign": {"Campaign": {"doubt": "mark_leadership_lost"}},
    "common.registries.memory": {
        "MemberEntry": {"boot": "boot_id"},
        "MemoryBroker": {"offices": "elections"},
        "_View": {"look": "read_members"},
    },
    "common.registries.periodic": {"PeriodicThread": {"ending": "is_stopping"}},
    "common.registries.polling": {"PollingRegistry": {"look_every": "poll_interval"}},
    "common.registries.redis_lease": {"_View": {"look": "read_members"}},
    "common.registries.watching": {"GroupView": {"look": "read_members"}},
    "common.registries.zookeeper.registry": {"_View": {"look": "read_members"}},
    "common.startup.resources": {"Resources": {"boot": "boot_id", "opened": "close_later"}},
    "common.store.assign": {
        "AssignOperations": {"dispatched": "mark_dispatched"},
        "Assignment": {"boot": "boot_id", "limit": "max_in_flight"},
    },
    "common.store.base": {"BaseReader": {"in_detail": "read_details", "with_agent": "in_flight_tasks"}},
    "common.store.keys": {
        "Keys": {
            "bell": "pending_wakeup",
            "held": "in_flight_messages",
            "held_tasks": "in_flight_tasks",
            "needs_bell": "needs_wakeup",
            "office": "election",
            "schedules_bell": "schedules_wakeup",
        }
    },
    "common.store.report": {"ReportOperations": {"applied": "record_applied_updates"}},
    "common.store.requeue": {"RequeueOperations": {"hand_back": "release_unstarted"}},
    "common.store.scans": {"ScanOperations": {"free_places": "release_limit_slots"}},
    "common.store.start": {"StartOperations": {"begun": "mark_running", "grants": "request_grants"}},
    "common.transports.kafka.client": {
        "KafkaConnections": {"doubt": "mark_unchecked", "make": "ensure_topics", "warm": "load_metadata"}
    },
    "common.transports.kafka.internals": {"Consumer": {"in_touch": "is_connected"}},
    "common.transports.redis.failover": {"ReconnectOnFailover": {"leaves": "on_primary_lost"}},
    "dts_tools.doctor.keyspace": {"KeyKind": {"OFFICE": "ELECTION"}},
    "stage1_mvp.agent.outbox": {"Outbox": {"empty": "wait_until_empty", "some": "has_results"}},
    "stage1_mvp.agent.process": {
        "AgentProcess": {
            "enclosures": "process_groups",
            "lease": "create_lease_keeper",
            "reporting": "create_reporting_services",
            "runs": "running_attempts",
            "task_runner": "create_task_runner",
        }
    },
    "stage1_mvp.agent.running_tasks": {
        "RunningAttempts": {
            "ended": "finish",
            "held": "in_flight",
            "keys": "in_flight_keys",
            "quiet": "may_sleep",
            "some_ended": "has_ended_attempts",
            "wait_for_room": "wait_for_free_slots",
            "wait_held": "wait_for_attempt",
        }
    },
    "stage1_mvp.agent.safety.fence": {"KillResult": {"boot": "boot_id"}},
    "stage1_mvp.agent.safety.fence_link": {
        "FenceLink": {"disconnected": "is_disconnected", "send_boot": "send_boot_id"}
    },
    "stage1_mvp.agent.safety.lease": {
        "LeaseHolder": {"boot": "boot_id"},
        "LeaseKeeper": {"killed": "was_killed"},
        "LeaseTiming": {"answer_within": "request_timeout"},
        "Survivor": {"renewed": "on_lease_renewed"},
    },
    "stage1_mvp.agent.safety.spool": {"Spool": {"large": "is_oversized"}},
    "stage2_zk.agent.inbox": {
        "AssignedAttempts": {
            "answered": "record_reply",
            "give_back": "release_waiting",
            "idle": "idle_seconds",
            "unanswered": "put_back_requested",
        }
    },
    "stage2_zk.scheduler.leader": {
        "Leader": {
            "duties": "create_services",
            "live": "create_live_agents",
            "resting": "sleep_when_idle",
            "slowed": "slow_when_idle",
            "take_back": "pause_prefetch",
        }
    },
    "stage2_zk.scheduler.placement": {
        "Placement": {"look": "refresh", "room": "capacity", "take_back": "pause_prefetch"}
    },
    "stage2_zk.scheduler.prefetch": {
        "PrefetchCredits": {"forget": "reset_rate", "gave": "record_assignment", "window": "update_limit"}
    },
    "stage3_kafka.agent.bus": {"ControlMessageListener": {"return_waiting": "release_unstarted"}},
    "stage3_kafka.agent.heartbeat": {"AgentState": {"runs": "running_attempts"}, "LoadMeter": {"disk": "disk_space"}},
    "stage3_kafka.scheduler.heartbeats": {
        "HeartbeatReader": {"told_all": "are_updates_stored", "works": "is_bus_delivering"}
    },
    "stage4_api.api.access": {
        "AccessControl": {
            "allow": "authorize",
            "named": "token_named",
            "proved": "authenticate_typed_secret",
            "stored": "stored_token_named",
            "token_of": "check_request",
            "unread": "why_token_file_is_unreadable",
        },
        "RateLimiter": {"count": "count_request"},
        "StoredTokens": {"used": "record_use"},
    },
    "stage4_api.api.routes": {"Context": {"resting": "hold_waiting_slot"}},
    "stage5_ops.access.tokens.access": {"TokenCache": {"used": "record_use"}},
    "stage5_ops.agents.unreachable.agent.outage": {"OutageGuard": {"renewed": "on_lease_renewed"}},
}
"""The module -> the class -> the old name of a member -> its new name."""
