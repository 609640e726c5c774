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
    "common.executors.containment.auto": {"AutoProcessGroups": {"enclose": "create_group"}},
    "common.executors.containment.control_groups": {
        "ControlGroup": {"rest": "mark_idle", "resume": "mark_busy"},
        "ControlGroups": {
            "enclose": "create_group",
            "rest": "mark_idle",
            "resume": "mark_busy",
            "take_back": "release_slot",
        },
    },
    "common.executors.containment.process_group": {
        "ProcessGroup": {"rest": "mark_idle", "resume": "mark_busy"},
        "ProcessGroups": {"enclose": "create_group"},
    },
    "common.executors.containment.process_trees": {
        "ProcessTree": {"rest": "mark_idle", "resume": "mark_busy"},
        "ProcessTrees": {"boot": "boot_id", "enclose": "create_group"},
    },
    "common.executors.directory": {"AttemptDirectories": {"give_back": "release"}},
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
    "common.registries.memory": {
        "MemberEntry": {"boot": "boot_id"},
        "MemoryBroker": {"offices": "elections"},
        "_View": {"look": "read_members"},
    },
    "common.registries.polling": {"PollingRegistry": {"look_every": "poll_interval"}},
    "common.registries.redis_lease": {"_View": {"look": "read_members"}},
    "common.registries.watching": {"GroupView": {"look": "read_members"}},
    "common.registries.zookeeper.registry": {"_View": {"look": "read_members"}},
    "common.startup.resources": {"Resources": {"boot": "boot_id"}},
    "common.store.assign": {"Assignment": {"boot": "boot_id", "limit": "max_in_flight"}},
    "common.store.base": {"BaseReader": {"with_agent": "in_flight_tasks"}},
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
    "common.store.requeue": {"RequeueOperations": {"hand_back": "release_unstarted"}},
    "common.store.scans": {"ScanOperations": {"free_places": "release_limit_slots"}},
    "dts_tools.doctor.keyspace": {"KeyKind": {"OFFICE": "ELECTION"}},
    "stage1_mvp.agent.process": {"AgentProcess": {"enclosures": "process_groups", "runs": "running_attempts"}},
    "stage1_mvp.agent.running_tasks": {
        "RunningAttempts": {
            "held": "in_flight",
            "keys": "in_flight_keys",
            "wait_for_room": "wait_for_free_slots",
            "wait_held": "wait_for_attempt",
        }
    },
    "stage1_mvp.agent.safety.fence": {"KillResult": {"boot": "boot_id"}},
    "stage1_mvp.agent.safety.fence_link": {"FenceLink": {"send_boot": "send_boot_id"}},
    "stage1_mvp.agent.safety.lease": {
        "LeaseHolder": {"boot": "boot_id"},
        "LeaseTiming": {"answer_within": "request_timeout"},
    },
    "stage2_zk.agent.inbox": {
        "AssignedAttempts": {
            "answered": "record_reply",
            "give_back": "release_waiting",
            "unanswered": "put_back_requested",
        }
    },
    "stage2_zk.scheduler.leader": {
        "Leader": {"duties": "create_services", "resting": "sleep_when_idle", "slowed": "slow_when_idle"}
    },
    "stage2_zk.scheduler.placement": {"Placement": {"look": "refresh", "room": "capacity"}},
    "stage2_zk.scheduler.prefetch": {"PrefetchCredits": {"window": "update_limit"}},
    "stage3_kafka.agent.bus": {"ControlMessageListener": {"return_waiting": "release_unstarted"}},
    "stage3_kafka.agent.heartbeat": {"AgentState": {"runs": "running_attempts"}},
    "stage4_api.api.routes": {"Context": {"resting": "hold_waiting_slot"}},
}
"""The module -> the class -> the old name of a member -> its new name."""
