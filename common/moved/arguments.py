"""Keyword arguments that have another name."""

RENAMED_ARGUMENTS = {
    "common.executors.containment.terminator": {"Terminator.__init__": {"enclosure": "process_group"}},
    "common.executors.process": {"run_process": {"enclosures": "process_groups"}},
    "common.registries.watching": {"PollingWatch.__init__": {"look_every": "poll_interval"}},
    "common.store.assign": {"Assignment.__init__": {"limit": "max_in_flight"}},
    "common.store.base": {"BaseReader.in_flight_tasks": {"but": "exclude"}},
    "common.store.claim": {"ClaimOperations.exchange": {"ends": "results"}},
    "common.store.report": {"ReportOperations.report": {"ends": "results"}},
    "common.store.wakeup": {"WakeupSignal.__init__": {"bell": "key"}},
    "stage1_mvp.agent.batching": {"Reporter.__init__": {"runs": "running_attempts"}},
    "stage1_mvp.agent.control": {"CancelListener.__init__": {"runs": "running_attempts"}},
    "stage1_mvp.agent.inbox": {"TaskInbox.__init__": {"held": "in_flight"}},
    "stage1_mvp.agent.outbox": {
        "Outbox.add": {"ends": "results"},
        "Outbox.finish": {"run": "attempt"},
        "Outbox.remove_results": {"runs": "attempts"},
    },
    "stage1_mvp.agent.reporter": {
        "Spooler.__init__": {"runs": "running_attempts"},
        "log_answers": {"ends": "results"},
        "stored": {"ends": "results"},
    },
    "stage1_mvp.agent.runner": {"TaskRunner.__init__": {"runs": "running_attempts"}},
    "stage1_mvp.agent.running_tasks": {
        "RunningAttempts.drop": {"runs": "attempts"},
        "RunningAttempts.ended": {"run": "attempt"},
    },
    "stage1_mvp.agent.safety.fence_link": {"FenceLink.__init__": {"line": "fence_socket"}},
    "stage1_mvp.agent.safety.spool": {"Spool.keep": {"ends": "results"}},
    "stage1_mvp.agent.safety.work_directory": {"WorkDirectory.open": {"groups": "cgroups"}},
    "stage1_mvp.agent.scans": {"DependencyScan.__init__": {"bell": "wait_for_wakeup"}},
    "stage1_mvp.agent.thread_pool": {"ThreadPool.run": {"runs": "attempts"}},
    "stage2_zk.agent.inbox": {"QueuedAssignments.__init__": {"held": "in_flight"}},
    "stage2_zk.scheduler.assigner": {"Assigner.__init__": {"bell": "wait_for_wakeup"}},
    "stage2_zk.scheduler.leader": {
        "Leader.sleep_when_idle": {"rest": "idle_interval"},
        "Leader.slow_when_idle": {"rest": "idle_interval"},
    },
    "stage2_zk.scheduler.prefetch": {"PrefetchCredits.update_limit": {"held": "in_flight"}},
    "stage2_zk.scheduler.scans.schedules": {"ScheduleScan.__init__": {"bell": "wait_for_wakeup"}},
    "stage3_kafka.agent.bus": {"ControlMessageListener.__init__": {"runs": "running_attempts"}},
    "stage3_kafka.agent.heartbeat": {"AgentState.__init__": {"runs": "running_attempts"}},
    "stage3_kafka.scheduler.scans.agent_queues": {"QueueWarmer.__init__": {"orders": "sender"}},
    "stage3_kafka.scheduler.services": {"bus_services": {"orders": "sender"}},
    "stage5_ops.system.metrics.agent": {
        "AgentMetrics.__init__": {"runs": "running_attempts"},
        "ResultMetrics.count": {"ends": "results"},
    },
}
"""The module -> the function or method -> the old keyword -> the new one."""
