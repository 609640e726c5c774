# A test for each alert: it must not fire before the problem, must fire during it, and must clear afterwards.
# Run it by `promtool test rules alerts_test.yml`. Series have a value every 15 s; `stale` means that a process ended.
rule_files: [rules.yml, alerts.yml]
evaluation_interval: 30s
group_eval_order: [dts-who, dts-work-figures, dts-door-figures, dts-roles, dts-work, dts-store-and-bus, dts-door]

tests:
  - name: No scheduler leads for four minutes
    interval: 15s
    input_series:
      - {series: 'dts_scheduler_leading{role="scheduler", member="scheduler-1"}', values: '1x8 0x16 1x8'}
      - {series: 'dts_scheduler_leading{role="scheduler", member="scheduler-2"}', values: '0x32'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="NoLeader", alertstate="firing"})
        eval_time: 2m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="NoLeader", alertstate="firing"})
        eval_time: 2m30s
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="NoLeader", alertstate="firing"})
        eval_time: 4m
        exp_samples: [{labels: '{alertname="NoLeader"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertname="NoLeader", alertstate="firing"})
        eval_time: 7m
        exp_samples: []

  - name: Redundancy is lost for eight minutes, and then silenced
    interval: 15s
    input_series:
      - {series: 'dts_problems{kind="redundancy-lost", silenced="false"}', values: '0x8 1x32 0x16'}
      - {series: 'dts_problems{kind="redundancy-lost", silenced="true"}', values: '0x8 0x32 1x16'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="RedundancyLost", alertstate="firing"})
        eval_time: 2m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="RedundancyLost", alertstate="firing"})
        eval_time: 6m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="RedundancyLost", alertstate="firing"})
        eval_time: 9m
        exp_samples: [{labels: '{alertname="RedundancyLost"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertname="RedundancyLost", alertstate="firing"})
        eval_time: 12m
        exp_samples: []

  - name: All schedulers have ended
    interval: 15s
    input_series:
      - {series: 'dts_scheduler_leading{role="scheduler", member="scheduler-1"}', values: '1x8 stale _x16 1x8'}
      - {series: 'dts_scheduler_leading{role="scheduler", member="scheduler-2"}', values: '0x8 stale _x16 0x8'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="NoLeader", alertstate="firing"})
        eval_time: 2m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="NoLeader", alertstate="firing"})
        eval_time: 4m
        exp_samples: [{labels: '{alertname="NoLeader"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertname="NoLeader", alertstate="firing"})
        eval_time: 7m30s
        exp_samples: []

  - name: A disconnected leader continues beside the new one
    interval: 15s
    input_series:
      - {series: 'dts_scheduler_leading{role="scheduler", member="scheduler-1"}', values: '1x8 1x8 0x8'}
      - {series: 'dts_scheduler_leading{role="scheduler", member="scheduler-2"}', values: '0x8 1x16'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="SeveralLeaders", alertstate="firing"})
        eval_time: 2m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="SeveralLeaders", alertstate="firing"})
        eval_time: 3m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="SeveralLeaders", alertstate="firing"})
        eval_time: 4m
        exp_samples: [{labels: '{alertname="SeveralLeaders"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertname="SeveralLeaders", alertstate="firing"})
        eval_time: 5m
        exp_samples: []

  - name: The leader changes again and again
    interval: 15s
    input_series:
      - {series: 'dts_scheduler_epoch{job="dts", role="scheduler", member="scheduler-1"}', values: '1x8 3x8 5x140'}
      - {series: 'dts_scheduler_epoch{job="dts", role="scheduler", member="scheduler-2"}', values: '0x4 2x8 4x8 6x140'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="LeaderChangesOften", alertstate="firing"})
        eval_time: 2m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="LeaderChangesOften", alertstate="firing"})
        eval_time: 6m
        exp_samples: [{labels: '{alertname="LeaderChangesOften"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertname="LeaderChangesOften", alertstate="firing"})
        eval_time: 38m
        exp_samples: []

  - name: One of two schedulers is missing for ten minutes
    interval: 15s
    input_series:
      - {series: 'up{job="dts", role="scheduler", member="scheduler-1"}', values: '1x70'}
      - {series: 'up{job="dts", role="scheduler", member="scheduler-2"}', values: '1x8 0x40 1x22'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="SchedulersMissing", alertstate="firing"})
        eval_time: 2m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="SchedulersMissing", alertstate="firing"})
        eval_time: 6m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="SchedulersMissing", alertstate="firing"})
        eval_time: 9m
        exp_samples: [{labels: '{alertname="SchedulersMissing"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertname="SchedulersMissing", alertstate="firing"})
        eval_time: 13m
        exp_samples: []

  - name: All task-managers are missing for three minutes
    interval: 15s
    input_series:
      - {series: 'up{job="dts", role="manager", member="manager-1"}', values: '1x8 stale _x12 1x8'}
      - {series: 'up{job="dts", role="manager", member="manager-2"}', values: '1x8 0 stale _x11 1x8'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="NoManagers", alertstate="firing"})
        eval_time: 2m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="NoManagers", alertstate="firing"})
        eval_time: 4m
        exp_samples: [{labels: '{alertname="NoManagers"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertname="NoManagers", alertstate="firing"})
        eval_time: 7m
        exp_samples: []

  - name: One of two task-managers is missing for ten minutes
    interval: 15s
    input_series:
      - {series: 'up{job="dts", role="manager", member="manager-1"}', values: '1x70'}
      - {series: 'up{job="dts", role="manager", member="manager-2"}', values: '1x8 stale _x40 1x22'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="ManagersMissing", alertstate="firing"})
        eval_time: 2m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="ManagersMissing", alertstate="firing"})
        eval_time: 6m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="ManagersMissing", alertstate="firing"})
        eval_time: 9m
        exp_samples: [{labels: '{alertname="ManagersMissing"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertname="ManagersMissing", alertstate="firing"})
        eval_time: 13m30s
        exp_samples: []

  - name: The only task-api is missing for three minutes
    interval: 15s
    input_series:
      - {series: 'up{job="dts", role="api", member="api-1"}', values: '1x8 0x12 1x8'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="NoApi", alertstate="firing"})
        eval_time: 2m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="NoApi", alertstate="firing"})
        eval_time: 4m
        exp_samples: [{labels: '{alertname="NoApi"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertname="NoApi", alertstate="firing"})
        eval_time: 6m
        exp_samples: []

  - name: All agents are missing while a scheduler leads
    interval: 15s
    input_series:
      - {series: 'dts_scheduler_agents{job="dts", role="scheduler", member="scheduler-1"}', values: '3x8 0x16 3x8'}
      - {series: 'dts_scheduler_leading{role="scheduler", member="scheduler-1"}', values: '1x32'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="NoAgents", alertstate="firing"})
        eval_time: 2m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="NoAgents", alertstate="firing"})
        eval_time: 2m30s
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="NoAgents", alertstate="firing"})
        eval_time: 4m
        exp_samples: [{labels: '{alertname="NoAgents"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertname="NoAgents", alertstate="firing"})
        eval_time: 7m
        exp_samples: []

  - name: The number of agents is unknown without a leader
    interval: 15s
    input_series:
      - {series: 'dts_scheduler_agents{job="dts", role="scheduler", member="scheduler-1"}', values: '3x8 0x16 3x8'}
      - {series: 'dts_scheduler_leading{role="scheduler", member="scheduler-1"}', values: '1x8 0x24'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="NoAgents", alertstate="firing"})
        eval_time: 2m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="NoAgents", alertstate="firing"})
        eval_time: 5m
        exp_samples: []

  - name: One of three agents is missing for four minutes
    interval: 15s
    input_series:
      - {series: 'dts_scheduler_agents{job="dts", role="scheduler", member="scheduler-1"}', values: '3x8 2x16 3x8'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="AgentsMissing", alertstate="firing"})
        eval_time: 2m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="AgentsMissing", alertstate="firing"})
        eval_time: 2m30s
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="AgentsMissing", alertstate="firing"})
        eval_time: 4m
        exp_samples: [{labels: '{alertname="AgentsMissing"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertname="AgentsMissing", alertstate="firing"})
        eval_time: 7m
        exp_samples: []

  - name: The number of agents is reduced permanently
    interval: 15s
    input_series:
      - {series: 'dts_scheduler_agents{job="dts", role="scheduler", member="scheduler-1"}', values: '3x8 2x140'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="AgentsMissing", alertstate="firing"})
        eval_time: 4m
        exp_samples: [{labels: '{alertname="AgentsMissing"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertname="AgentsMissing", alertstate="firing"})
        eval_time: 34m
        exp_samples: []

  - name: An agent is frozen for three minutes
    interval: 15s
    input_series:
      - {series: 'up{job="dts", role="agent", member="agent-1"}', values: '1x8 0x12 1x8'}
      - {series: 'up{job="dts", role="agent", member="agent-2"}', values: '1x28'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="ProcessSilent", alertstate="firing"})
        eval_time: 2m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="ProcessSilent", alertstate="firing"})
        eval_time: 2m30s
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="ProcessSilent", alertstate="firing"})
        eval_time: 4m
        exp_samples: [{labels: '{alertname="ProcessSilent"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertname="ProcessSilent", alertstate="firing"})
        eval_time: 6m
        exp_samples: []

  - name: An agent restarts four times in eight minutes
    interval: 15s
    input_series:
      - {series: 'process_start_time_seconds{job="dts", role="agent", member="agent-1"}', values: '100x8 200x8 300x8 400x8 500x140'}
      - {series: 'process_start_time_seconds{job="dts", role="agent", member="agent-2"}', values: '100x170'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="RestartsOften", alertstate="firing"})
        eval_time: 6m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="RestartsOften", alertstate="firing"})
        eval_time: 9m
        exp_samples: [{labels: '{alertname="RestartsOften"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertname="RestartsOften", alertstate="firing"})
        eval_time: 40m
        exp_samples: []

  - name: The next task waits for five minutes
    interval: 15s
    input_series:
      - {series: 'dts_next_waits_seconds{member="manager-1"}', values: '0x8 15+15x20 0x8'}
      - {series: 'dts_next_waits_seconds{member="manager-2"}', values: '0x8 15+15x20 0x8'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="PendingTooOld", alertstate="firing"})
        eval_time: 2m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="PendingTooOld", alertstate="firing"})
        eval_time: 3m30s
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="PendingTooOld", alertstate="firing"})
        eval_time: 6m
        exp_samples: [{labels: '{alertname="PendingTooOld"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertname="PendingTooOld", alertstate="firing"})
        eval_time: 9m
        exp_samples: []

  - name: A task has a type that no agent runs, until one is started
    interval: 15s
    input_series:
      - {series: 'dts_unplaceable_tasks{member="manager-1"}', values: '0x8 1x20 0x8'}
      - {series: 'dts_unplaceable_tasks{member="manager-2"}', values: '0x8 1x20 0x8'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="TasksUnplaceable", alertstate="firing"})
        eval_time: 3m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="TasksUnplaceable", alertstate="firing"})
        eval_time: 5m
        exp_samples: [{labels: '{alertname="TasksUnplaceable"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertname="TasksUnplaceable", alertstate="firing"})
        eval_time: 8m
        exp_samples: []

  - name: A task waits for its unreachable agent for ten minutes
    interval: 15s
    input_series:
      - {series: 'dts_unreachable_tasks{member="manager-1"}', values: '0x8 1x40 0x8'}
      - {series: 'dts_unreachable_tasks{member="manager-2"}', values: '0x8 1x40 0x8'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="AgentUnreachable", alertstate="firing"})
        eval_time: 6m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="AgentUnreachable", alertstate="firing"})
        eval_time: 9m
        exp_samples: [{labels: '{alertname="AgentUnreachable"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertname="AgentUnreachable", alertstate="firing"})
        eval_time: 14m
        exp_samples: []

  - name: Two thousand tasks wait, and their number grows for half an hour
    interval: 15s
    input_series:
      - {series: 'dts_tasks{status="PENDING", member="manager-1"}', values: '900x8 1100+10x140 200x20'}
      - {series: 'dts_tasks{status="PENDING", member="manager-2"}', values: '900x8 1100+10x140 200x20'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="BacklogGrows", alertstate="firing"})
        eval_time: 2m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="BacklogGrows", alertstate="firing"})
        eval_time: 10m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="BacklogGrows", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="BacklogGrows"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertname="BacklogGrows", alertstate="firing"})
        eval_time: 38m30s
        exp_samples: []

  - name: Many tasks wait, but their number shrinks
    interval: 15s
    input_series:
      - {series: 'dts_tasks{status="PENDING", member="manager-1"}', values: '9000-10x140'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="BacklogGrows", alertstate="firing"})
        eval_time: 20m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="BacklogGrows", alertstate="firing"})
        eval_time: 30m
        exp_samples: []

  - name: All slots are busy and tasks wait for half an hour
    interval: 15s
    input_series:
      - {series: 'dts_agent_running{job="dts", role="agent", member="agent-1"}', values: '1x8 4x120 1x20'}
      - {series: 'dts_agent_slots{job="dts", role="agent", member="agent-1"}', values: '4x150'}
      - {series: 'dts_tasks{status="PENDING", member="manager-1"}', values: '0x8 50x120 0x20'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="SlotsFull", alertstate="firing"})
        eval_time: 2m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="SlotsFull", alertstate="firing"})
        eval_time: 10m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="SlotsFull", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="SlotsFull"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertname="SlotsFull", alertstate="firing"})
        eval_time: 33m
        exp_samples: []

  - name: Most attempts fail for twenty minutes
    interval: 15s
    input_series:
      - {series: 'dts_agent_attempts_total{type="SHELL", status="SUCCESS", reason="", member="agent-1"}', values: '0+4x20 81+1x80 162+8x120'}
      - {series: 'dts_agent_attempts_total{type="SHELL", status="FAILED", reason="EXIT_CODE", member="agent-1"}', values: '0x20 0+4x80 324x120'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="FailureRatioHigh", alertstate="firing"})
        eval_time: 5m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="FailureRatioHigh", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="FailureRatioHigh"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertname="FailureRatioHigh", alertstate="firing"})
        eval_time: 45m
        exp_samples: []

  - name: All attempts fail, but there are few
    interval: 15s
    input_series:
      - {series: 'dts_agent_attempts_total{type="SHELL", status="FAILED", reason="EXIT_CODE", member="agent-1"}', values: '0x20 1x80'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="FailureRatioHigh", alertstate="firing"})
        eval_time: 8m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="FailureRatioHigh", alertstate="firing"})
        eval_time: 20m
        exp_samples: []

  - name: Two tasks were given up, until the list was deleted
    interval: 15s
    input_series:
      - {series: 'dts_given_up_tasks{member="manager-1"}', values: '0x8 2x8 0x8'}
      - {series: 'dts_given_up_tasks{member="manager-2"}', values: '0x8 2x8 0x8'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="TasksGivenUp", alertstate="firing"})
        eval_time: 2m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="TasksGivenUp", alertstate="firing"})
        eval_time: 3m
        exp_samples: [{labels: '{alertname="TasksGivenUp"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertname="TasksGivenUp", alertstate="firing"})
        eval_time: 5m
        exp_samples: []

  - name: A pushed task was invalid, until it was dropped
    interval: 15s
    input_series:
      - {series: 'dts_dead_letters{destination="queue:tasks:dead", member="manager-1"}', values: '0x8 1x8 0x8'}
      - {series: 'dts_dead_letters{destination="queue:tasks:dead", member="manager-2"}', values: '0x8 1x8 0x8'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="DeadLetters", alertstate="firing"})
        eval_time: 2m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="DeadLetters", alertstate="firing"})
        eval_time: 3m
        exp_samples: [{labels: '{alertname="DeadLetters"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertname="DeadLetters", alertstate="firing"})
        eval_time: 5m
        exp_samples: []

  - name: A dead letter is removed together with its destination
    interval: 15s
    input_series:
      - {series: 'dts_dead_letters{destination="queue:status:dead", member="manager-1"}', values: '_x8 1x8 stale _x8'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="DeadLetters", alertstate="firing"})
        eval_time: 1m30s
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="DeadLetters", alertstate="firing"})
        eval_time: 3m30s
        exp_samples: [{labels: '{alertname="DeadLetters"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertname="DeadLetters", alertstate="firing"})
        eval_time: 5m
        exp_samples: []

  - name: A run is late until it has ended
    interval: 15s
    input_series:
      - {series: 'dts_late_runs{member="manager-1"}', values: '0x8 1x12 0x12'}
      - {series: 'dts_late_runs{member="manager-2"}', values: '0x9 1x11 0x12'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="RunsLate", alertstate="firing"})
        eval_time: 1m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="RunsLate", alertstate="firing"})
        eval_time: 4m
        exp_samples: [{labels: '{alertname="RunsLate"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertname="RunsLate", alertstate="firing"})
        eval_time: 7m
        exp_samples: []

  - name: Schedules missed two runs
    interval: 15s
    input_series:
      - {series: 'dts_schedule_times{outcome="missed", member="manager-1"}', values: '3x16 5x80'}
      - {series: 'dts_schedule_times{outcome="missed", member="manager-2"}', values: '3x17 5x79'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="ScheduleRunsMissed", alertstate="firing"})
        eval_time: 3m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="ScheduleRunsMissed", alertstate="firing"})
        eval_time: 6m
        exp_samples: [{labels: '{alertname="ScheduleRunsMissed"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertname="ScheduleRunsMissed", alertstate="firing"})
        eval_time: 22m
        exp_samples: []

  - name: Schedules skipped two runs
    interval: 15s
    input_series:
      - {series: 'dts_schedule_times{outcome="skipped", member="manager-1"}', values: '3x16 5x80'}
      - {series: 'dts_schedule_times{outcome="skipped", member="manager-2"}', values: '3x17 5x79'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="ScheduleRunsSkipped", alertstate="firing"})
        eval_time: 3m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="ScheduleRunsSkipped", alertstate="firing"})
        eval_time: 6m
        exp_samples: [{labels: '{alertname="ScheduleRunsSkipped"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertname="ScheduleRunsSkipped", alertstate="firing"})
        eval_time: 22m
        exp_samples: []

  - name: A calendar comes within 30 days of its end, and is renewed
    interval: 15s
    input_series:
      - {series: 'dts_calendar_days_left{calendar="cn", member="manager-1"}', values: '31x16 30x16 395x16'}
      - {series: 'dts_calendar_days_left{calendar="cn", member="manager-2"}', values: '31x17 30x16 395x15'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="CalendarExpires", alertstate="firing"})
        eval_time: 3m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="CalendarExpires", alertstate="firing"})
        eval_time: 6m
        exp_samples: [{labels: '{alertname="CalendarExpires"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertname="CalendarExpires", alertstate="firing"})
        eval_time: 11m
        exp_samples: []

  - name: An agent renews its lease late
    interval: 15s
    input_series:
      - {series: 'dts_agent_lease_margin_seconds{job="dts", role="agent", member="agent-1"}', values: '12x8 3x8 12x8'}
      - {series: 'dts_agent_lease_seconds{job="dts", role="agent", member="agent-1"}', values: '15x24'}
      - {series: 'dts_agent_lease_margin_seconds{job="dts", role="agent", member="agent-2"}', values: '9x24'}
      - {series: 'dts_agent_lease_seconds{job="dts", role="agent", member="agent-2"}', values: '15x24'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="LeaseMarginLow", alertstate="firing"})
        eval_time: 2m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="LeaseMarginLow", alertstate="firing"})
        eval_time: 2m15s
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="LeaseMarginLow", alertstate="firing"})
        eval_time: 4m
        exp_samples: [{labels: '{alertname="LeaseMarginLow"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertname="LeaseMarginLow", alertstate="firing"})
        eval_time: 5m
        exp_samples: []

  - name: An agent can't report for five minutes, a busy one can
    interval: 15s
    input_series:
      - {series: 'dts_agent_unreported{job="dts", role="agent", member="agent-1"}', values: '0x8 3x20 0x8'}
      - {series: 'dts_agent_attempts_total{job="dts", role="agent", member="agent-1"}', values: '50x40'}
      - {series: 'dts_agent_unreported{job="dts", role="agent", member="agent-2"}', values: '2x40'}
      - {series: 'dts_agent_attempts_total{job="dts", role="agent", member="agent-2"}', values: '0+5x40'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="AgentCannotReport", alertstate="firing"})
        eval_time: 2m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="AgentCannotReport", alertstate="firing"})
        eval_time: 6m
        exp_samples: [{labels: '{alertname="AgentCannotReport"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertname="AgentCannotReport", alertstate="firing"})
        eval_time: 8m
        exp_samples: []

  - name: The store is unavailable for three minutes
    interval: 15s
    input_series:
      - {series: 'dts_survey_timestamp_seconds{member="manager-1"}', values: '0+15x8 120x12 300+15x8'}
      - {series: 'dts_survey_timestamp_seconds{member="manager-2"}', values: '0+15x8 120x12 300+15x8'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="SurveyStale", alertstate="firing"})
        eval_time: 2m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="SurveyStale", alertstate="firing"})
        eval_time: 4m
        exp_samples: [{labels: '{alertname="SurveyStale"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertname="SurveyStale", alertstate="firing"})
        eval_time: 6m
        exp_samples: []

  - name: Only one of two managers can read the store
    interval: 15s
    input_series:
      - {series: 'dts_survey_timestamp_seconds{member="manager-1"}', values: '0+15x8 120x20'}
      - {series: 'dts_survey_timestamp_seconds{member="manager-2"}', values: '0+15x28'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="SurveyStale", alertstate="firing"})
        eval_time: 5m
        exp_samples: []

  - name: Kafka replaces a broker within half a minute, and later is down for three minutes
    interval: 15s
    input_series:
      - {series: 'dts_kafka_down{member="manager-1"}', values: '0 1x2 0x4 1x12 0x8'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="KafkaUnavailable", alertstate="firing"})
        eval_time: 45s
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="KafkaUnavailable", alertstate="firing"})
        eval_time: 4m
        exp_samples: [{labels: '{alertname="KafkaUnavailable"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertname="KafkaUnavailable", alertstate="firing"})
        eval_time: 6m
        exp_samples: []

  - name: The backlog of agents' reports grows for a quarter of an hour
    interval: 15s
    input_series:
      - {series: 'dts_bus_waiting{destination="queue:status", member="manager-1"}', values: '0x8 500+100x60 0x20'}
      - {series: 'dts_bus_waiting{destination="queue:status", member="manager-2"}', values: '0x8 500+100x60 0x20'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="StatusLagGrows", alertstate="firing"})
        eval_time: 2m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="StatusLagGrows", alertstate="firing"})
        eval_time: 5m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="StatusLagGrows", alertstate="firing"})
        eval_time: 12m
        exp_samples: [{labels: '{alertname="StatusLagGrows"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertname="StatusLagGrows", alertstate="firing"})
        eval_time: 19m
        exp_samples: []

  - name: One manager is stuck for five minutes
    interval: 15s
    input_series:
      - {series: 'dts_manager_take_timestamp_seconds{member="manager-1"}', values: '0+15x8 120x20 435+15x8'}
      - {series: 'dts_manager_take_timestamp_seconds{member="manager-2"}', values: '0+15x40'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="ManagerDoesNotTake", alertstate="firing"})
        eval_time: 2m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="ManagerDoesNotTake", alertstate="firing"})
        eval_time: 5m
        exp_samples: [{labels: '{alertname="ManagerDoesNotTake"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertname="ManagerDoesNotTake", alertstate="firing"})
        eval_time: 8m
        exp_samples: []

  - name: A fifth of all writes are refused for twenty minutes
    interval: 15s
    input_series:
      - {series: 'dts_store_answers_total{verb="report", answer="OK", member="manager-1"}', values: '0+40x100 4000+40x60'}
      - {series: 'dts_store_answers_total{verb="report", answer="SAME", member="manager-1"}', values: '0+1x160'}
      - {series: 'dts_store_answers_total{verb="report", answer="STALE_ATTEMPT", member="manager-1"}', values: '0x20 0+10x80 800x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="RefusedWrites", alertstate="firing"})
        eval_time: 5m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="RefusedWrites", alertstate="firing"})
        eval_time: 10m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="RefusedWrites", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="RefusedWrites"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertname="RefusedWrites", alertstate="firing"})
        eval_time: 35m
        exp_samples: []

  - name: A tenth of all requests fail with a server error
    interval: 15s
    input_series:
      - {series: 'dts_api_requests_total{method="GET", route="/api/v1/tasks", code="200", member="api-1"}', values: '0+9x120'}
      - {series: 'dts_api_requests_total{method="GET", route="/api/v1/tasks", code="503", member="api-1"}', values: '0x20 0+1x40 40x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="ApiErrors", alertstate="firing"})
        eval_time: 5m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="ApiErrors", alertstate="firing"})
        eval_time: 12m
        exp_samples: [{labels: '{alertname="ApiErrors"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertname="ApiErrors", alertstate="firing"})
        eval_time: 25m
        exp_samples: []

  - name: The first server errors all happen between two scrapes
    interval: 15s
    input_series:
      - {series: 'up{member="api-1"}', values: '1x80'}
      - {series: 'dts_api_requests_total{method="GET", route="/api/v1/tasks", code="503", member="api-1"}', values: '_x40 30x40'}
    promql_expr_test:
      - expr: sum(dts:api_requests:rate5m)
        eval_time: 11m
        exp_samples: [{labels: '{}', value: 0.1}]
      - expr: count by (alertname) (ALERTS{alertname="ApiErrors", alertstate="firing"})
        eval_time: 13m
        exp_samples: [{labels: '{alertname="ApiErrors"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertname="ApiErrors", alertstate="firing"})
        eval_time: 17m
        exp_samples: []

  - name: Old server errors do not count when Prometheus starts, or after failed scrapes
    interval: 15s
    input_series:
      - {series: 'up{member="api-1"}', values: '1x19 0x19 1x40'}
      - {series: 'dts_api_requests_total{method="GET", route="/api/v1/tasks", code="503", member="api-1"}', values: '30x19 stale _x19 30x40'}
    promql_expr_test:
      - expr: sum(max_over_time(dts:api_requests:rate5m[20m]))
        eval_time: 20m
        exp_samples: [{labels: '{}', value: 0}]

  - name: Clients request unknown tasks
    interval: 15s
    input_series:
      - {series: 'dts_api_requests_total{method="GET", route="/api/v1/tasks", code="200", member="api-1"}', values: '0+9x60'}
      - {series: 'dts_api_requests_total{method="GET", route="/api/v1/tasks", code="404", member="api-1"}', values: '0+9x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="ApiErrors", alertstate="firing"})
        eval_time: 12m
        exp_samples: []

  - name: Lists of tasks are slow for a quarter of an hour
    interval: 15s
    input_series:
      - {series: 'dts_api_request_seconds_bucket{method="GET", route="/api/v1/tasks", le="0.1", member="api-1"}', values: '0+10x20 200x60 200+10x60'}
      - {series: 'dts_api_request_seconds_bucket{method="GET", route="/api/v1/tasks", le="2.5", member="api-1"}', values: '0+10x20 200x60 200+10x60'}
      - {series: 'dts_api_request_seconds_bucket{method="GET", route="/api/v1/tasks", le="5", member="api-1"}', values: '0+10x140'}
      - {series: 'dts_api_request_seconds_bucket{method="GET", route="/api/v1/tasks", le="+Inf", member="api-1"}', values: '0+10x140'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="ApiSlow", alertstate="firing"})
        eval_time: 5m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="ApiSlow", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ApiSlow"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertname="ApiSlow", alertstate="firing"})
        eval_time: 28m
        exp_samples: []

  - name: Submissions fail with internal errors for five minutes
    interval: 15s
    input_series:
      - {series: 'dts_rpc_calls_total{method="submit", outcome="ok", member="manager-1"}', values: '0+9x100'}
      - {series: 'dts_rpc_calls_total{method="submit", outcome="refused", member="manager-1"}', values: '0+3x100'}
      - {series: 'dts_rpc_calls_total{method="submit", outcome="error", member="manager-1"}', values: '0x8 0+1x20 20x70'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="CallErrors", alertstate="firing"})
        eval_time: 2m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="CallErrors", alertstate="firing"})
        eval_time: 6m
        exp_samples: [{labels: '{alertname="CallErrors"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertname="CallErrors", alertstate="firing"})
        eval_time: 14m
        exp_samples: []

  - name: An agent logs an error, and warnings
    interval: 15s
    input_series:
      - {series: 'dts_log_messages_total{level="error", role="agent", member="agent-1"}', values: '0x8 1x70'}
      - {series: 'dts_log_messages_total{level="warning", role="agent", member="agent-1"}', values: '0+1x80'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="LogErrors", alertstate="firing"})
        eval_time: 2m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="LogErrors", alertstate="firing"})
        eval_time: 3m
        exp_samples: [{labels: '{alertname="LogErrors"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertname="LogErrors", alertstate="firing"})
        eval_time: 14m
        exp_samples: []

  - name: A task-manager uses most of its file descriptors
    interval: 15s
    input_series:
      - {series: 'process_open_fds{job="dts", role="manager", member="manager-1"}', values: '50x8 900x40 50x8'}
      - {series: 'process_max_fds{job="dts", role="manager", member="manager-1"}', values: '1024x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="FilesRunOut", alertstate="firing"})
        eval_time: 2m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="FilesRunOut", alertstate="firing"})
        eval_time: 6m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="FilesRunOut", alertstate="firing"})
        eval_time: 9m
        exp_samples: [{labels: '{alertname="FilesRunOut"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertname="FilesRunOut", alertstate="firing"})
        eval_time: 13m
        exp_samples: []

  - name: The archive is busy but keeps up, and is then away for ten minutes
    interval: 15s
    input_series:
      - {series: 'dts_archive_waiting{member="manager-1"}', values: '5000x32 1234567x40 0x12'}
      - {series: 'dts_archive_waiting{member="manager-2"}', values: '5000x32 1234567x40 0x12'}
      - {series: 'dts_archive_failed{member="manager-1"}', values: '0x90'}
      - {series: 'dts_archive_wait_seconds{member="manager-1"}', values: '5x32 15+15x40 0x12'}
      - {series: 'dts_archive_up{part="database", member="manager-1"}', values: '1x32 0x40 1x12'}
      - {series: 'dts_archive_up{part="files", member="manager-1"}', values: '1x4 0x8 1x80'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertname="ArchiveBacklog", alertstate="firing"})
        eval_time: 7m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="ArchiveBacklog", alertstate="firing"})
        eval_time: 12m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="ArchiveBacklog", alertstate="firing"})
        eval_time: 16m
        exp_samples: [{labels: '{alertname="ArchiveBacklog"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertname="ArchiveBacklog", alertstate="firing"})
        eval_time: 20m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="ArchiveUnavailable", alertstate="firing"})
        eval_time: 7m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="ArchiveUnavailable", alertstate="firing"})
        eval_time: 12m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertname="ArchiveUnavailable", alertstate="firing"})
        eval_time: 16m
        exp_samples: [{labels: '{alertname="ArchiveUnavailable"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertname="ArchiveUnavailable", alertstate="firing"})
        eval_time: 20m
        exp_samples: []
    alert_rule_test:
      - alertname: ArchiveBacklog
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: 1234567 ended tasks are waiting for the archive
              description: Its database or object store is away, slow or full. Tasks go on, but nothing leaves the memory of Redis.
              runbook_url: docs/runbooks.md#archivebacklog
