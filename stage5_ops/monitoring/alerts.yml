# Alerts of dts. Each links to its section of docs/runbooks.md, which says what to check and what to do.
# critical: tasks have stopped or will soon, act now. warning: look at it today. info: no action needed.
# With a single `dts server`, delete SchedulersMissing and ManagersMissing, because they would always fire.
# The thresholds suit a medium-sized system. `promtool test rules alerts_test.yml` shows what a change affects.
# For links in messages, put the address where you publish the docs in front of each runbook_url.
groups:
  - name: dts-roles
    rules:
      - alert: NoLeader
        expr: (dts:leaders:sum or vector(0)) < 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: No scheduler is leading
          description: Tasks are accepted but not started, and tasks of lost agents are not recovered, until a scheduler is elected.
          runbook_url: docs/runbooks.md#noleader

      - alert: SeveralLeaders
        expr: dts:leaders:sum > 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} schedulers report that they lead"
          description: The store accepts only the newest term, so no task is lost. One of the schedulers is cut off or has a fault.
          runbook_url: docs/runbooks.md#severalleaders

      - alert: LeaderChangesOften
        expr: changes(dts:leader_epoch:max[30m]) > 3
        labels: {severity: warning}
        annotations:
          summary: The leader changed {{ $value }} times in 30 minutes
          description: Each change can delay tasks by one session time. Schedulers crash, freeze, or lose their connection to the registry.
          runbook_url: docs/runbooks.md#leaderchangesoften

      - alert: SchedulersMissing
        expr: (dts:members:up{role="scheduler"} or on() vector(0)) < 2
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Only {{ $value }} scheduler is running"
          description: There is no standby. If this one dies, tasks are no longer started.
          runbook_url: docs/runbooks.md#schedulersmissing

      - alert: RedundancyLost
        expr: max(dts_problems{kind="redundancy-lost", silenced="false"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A server, Redis replica, Sentinel, ZooKeeper node or Kafka broker is away
          description: The next failure may stop everything. The command dts status names the missing ones.
          runbook_url: docs/runbooks.md#redundancylost

      - alert: NoManagers
        expr: (dts:members:up{role="manager"} or on() vector(0)) < 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: No task-manager is available
          description: Tasks can be neither submitted nor started. Results wait on the disks of the agents.
          runbook_url: docs/runbooks.md#nomanagers

      - alert: ManagersMissing
        expr: dts:members:up{role="manager"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Only one task-manager is running
          description: There is no standby. If this one dies, tasks can be neither submitted nor started.
          runbook_url: docs/runbooks.md#managersmissing

      - alert: NoApi
        expr: (dts:members:up{role="api"} or on() vector(0)) < 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: No task-api is available
          description: Clients get no answer, and Prometheus finds no new processes. Stored tasks still run.
          runbook_url: docs/runbooks.md#noapi

      - alert: NoAgents
        expr: dts:agents:live < 1 and on() dts:leaders:sum >= 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No agent is running
          description: Tasks are accepted and wait. None of them runs.
          runbook_url: docs/runbooks.md#noagents

      - alert: AgentsMissing
        expr: max_over_time(dts:agents:live[30m]) - dts:agents:live > 0 and on() dts:agents:live >= 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} fewer agents than 30 minutes ago"
          description: Other agents run their tasks, but there are fewer slots.
          runbook_url: docs/runbooks.md#agentsmissing

      - alert: ProcessSilent
        expr: up{job="dts"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }} is registered but does not answer"
          description: The process is frozen or overloaded, or Prometheus can't reach {{ $labels.instance }}.
          runbook_url: docs/runbooks.md#processsilent

      - alert: RestartsOften
        expr: changes(dts:member_start_seconds:max[30m]) > 3
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }} restarted {{ $value }} times in 30 minutes"
          description: The process crashes, runs out of memory, or keeps losing its lease.
          runbook_url: docs/runbooks.md#restartsoften

  - name: dts-work
    rules:
      - alert: PendingTooOld
        expr: max(dts_next_waits_seconds) > 60
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The next task has been waiting for {{ $value | humanizeDuration }}
          description: All slots are busy, no agent matches the task, or no scheduler is leading.
          runbook_url: docs/runbooks.md#pendingtooold

      - alert: TasksUnplaceable
        expr: max(dts_unplaceable_tasks) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} tasks have no matching agent"
          description: No agent has the required type or labels, or all agents that have them are drained.
          runbook_url: docs/runbooks.md#tasksunplaceable

      - alert: AgentUnreachable
        expr: max(dts_unreachable_tasks) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} tasks wait for an unreachable agent"
          description: They may still be running on its machine, so they don't start elsewhere before their time limit.
          runbook_url: docs/runbooks.md#agentunreachable

      - alert: BacklogGrows
        expr: dts:tasks:max{status="PENDING"} > 1000 and deriv(dts:tasks:max{status="PENDING"}[15m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} tasks are waiting, and the number grows"
          description: Tasks arrive faster than agents finish them. At DTS_PENDING_BOUND, new tasks are refused with 429.
          runbook_url: docs/runbooks.md#backloggrows

      - alert: SlotsFull
        expr: sum(dts_agent_running) / sum(dts_agent_slots) > 0.95 and on() dts:tasks:max{status="PENDING"} > 0
        for: 15m
        labels: {severity: info}
        annotations:
          summary: "{{ $value | humanizePercentage }} of all slots are busy, and tasks are waiting"
          description: More agents or slots would shorten the waiting time.
          runbook_url: docs/runbooks.md#slotsfull

      - alert: FailureRatioHigh
        expr: >-
          sum(increase(dts_agent_attempts_total{status="FAILED"}[15m])) / sum(increase(dts_agent_attempts_total[15m])) > 0.5
          and sum(increase(dts_agent_attempts_total[15m])) > 20
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of all attempts fail"
          description: The tasks have a fault, a service that they need is down, or one agent makes them fail.
          runbook_url: docs/runbooks.md#failureratiohigh

      - alert: TasksGivenUp
        expr: max(dts_given_up_tasks) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} tasks were given up"
          description: Their agents were lost repeatedly, or could not run them. They are FAILED with AGENT_LOST, and listed in tasks:dead.
          runbook_url: docs/runbooks.md#tasksgivenup

      - alert: DeadLetters
        expr: max by (destination) (dts_dead_letters) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} messages in {{ $labels.destination }} could not be read"
          description: They are kept as dead letters, with the reason. Other messages are not affected.
          runbook_url: docs/runbooks.md#deadletters

      - alert: RunsLate
        expr: max(dts_late_runs) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} runs are late"
          description: They have not ended within their lateAfter, or have not started. `dts late` lists them.
          runbook_url: docs/runbooks.md#runslate

      - alert: ScheduleRunsMissed
        expr: increase(dts:schedule_times:max{outcome="missed"}[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: Schedules missed {{ $value | humanize }} runs in 15 minutes
          description: No scheduler could start them in time, or their startWithin had passed. They will not run automatically.
          runbook_url: docs/runbooks.md#schedulerunsmissed

      - alert: ScheduleRunsSkipped
        expr: increase(dts:schedule_times:max{outcome="skipped"}[15m]) > 0
        labels: {severity: info}
        annotations:
          summary: Schedules skipped {{ $value | humanize }} runs in 15 minutes
          description: The previous run had not ended, and the overlap policy of the schedule skips the next one in that case.
          runbook_url: docs/runbooks.md#schedulerunsskipped

      - alert: CalendarExpires
        expr: min by (calendar) (dts_calendar_days_left) <= 30
        labels: {severity: warning}
        annotations:
          summary: "Days until the calendar {{ $labels.calendar }} expires: {{ $value }}"
          description: After its validUntil, schedules still run, but may do so on holidays and miss swapped working days.
          runbook_url: docs/runbooks.md#calendarexpires

      - alert: LeaseMarginLow
        expr: dts_agent_lease_margin_seconds < 0.3 * dts_agent_lease_seconds
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }} has only {{ $value | humanizeDuration }} left on its lease"
          description: The agent renews its lease late. If the lease expires, its tasks may be ended.
          runbook_url: docs/runbooks.md#leasemarginlow

      - alert: AgentCannotReport
        expr: >-
          min_over_time(dts_agent_unreported[2m]) > 0
          unless on (role, member) sum by (role, member) (increase(dts_agent_attempts_total[2m])) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }} can't report the results of {{ $value }} tasks"
          description: The message bus is unavailable or refuses them. The results are kept on the agent's disk and sent later.
          runbook_url: docs/runbooks.md#agentcannotreport

  - name: dts-store-and-bus
    rules:
      - alert: SurveyStale
        expr: time() - max(dts_survey_timestamp_seconds) > 30
        labels: {severity: critical}
        annotations:
          summary: No task-manager could read the store for {{ $value | humanizeDuration }}
          description: Redis is unavailable. New tasks are refused with 503. Running tasks continue while their lease lasts.
          runbook_url: docs/runbooks.md#surveystale

      - alert: KafkaUnavailable
        expr: max(dts_kafka_down) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Kafka can't store the reports of agents
          description: Tasks are still accepted, and running ones continue. New tasks and results of direct agents may wait until Kafka is back.
          runbook_url: docs/runbooks.md#kafkaunavailable

      - alert: StatusLagGrows
        expr: dts:bus_waiting:max > 1000 and deriv(dts:bus_waiting:max[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} messages are waiting in {{ $labels.destination }}, and the number grows"
          description: Reports of agents arrive faster than task-managers apply them. Some tasks show RUNNING although they have ended.
          runbook_url: docs/runbooks.md#statuslaggrows

      - alert: ManagerDoesNotTake
        expr: time() - dts_manager_take_timestamp_seconds > 60
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }} has read no messages for {{ $value | humanizeDuration }}"
          description: The process runs but is stuck. The reports of its share of the agents are waiting.
          runbook_url: docs/runbooks.md#managerdoesnottake

      - alert: RefusedWrites
        expr: >-
          sum(dts:store_refused:rate5m) / sum(dts:store_answers:rate5m) > 0.05
          and sum(dts:store_refused:rate5m) > 0.2
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The store refuses {{ $value | humanizePercentage }} of all writes
          description: A process works on tasks that it no longer owns, or clients repeat invalid requests.
          runbook_url: docs/runbooks.md#refusedwrites

  - name: dts-archive
    rules:
      - alert: ArchiveBacklog
        expr: >-
          max(dts_archive_waiting + dts_archive_failed) > 0
          and (max(dts_archive_wait_seconds) > 300 or max(dts_archive_failed) > 0)
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: '{{ printf "%.0f" $value }} ended tasks are waiting for the archive'
          description: Its database or object store is away, slow or full. Tasks go on, but nothing leaves the memory of Redis.
          runbook_url: docs/runbooks.md#archivebacklog

      - alert: ArchiveUnavailable
        expr: min by (part) (dts_archive_up) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A task-manager can't use the archive's {{ $labels.part }}"
          description: Tasks go on. Requests for older tasks, their output and their files get 503.
          runbook_url: docs/runbooks.md#archiveunavailable

  - name: dts-door
    rules:
      - alert: ApiErrors
        expr: >-
          sum(dts:api_requests:rate5m{code=~"5.."}) / sum(dts:api_requests:rate5m) > 0.05
          and sum(dts:api_requests:rate5m{code=~"5.."}) > 0.02
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanizePercentage }} of all API requests fail with a server error"
          description: task-api gets no answer from a task-manager in time, or has an internal error.
          runbook_url: docs/runbooks.md#apierrors

      - alert: ApiSlow
        expr: dts:api_request_seconds:p99_5m > 2
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.method }} {{ $labels.route }} takes {{ $value | humanizeDuration }} (p99)"
          description: Task-managers or Redis are slow, or all threads of task-api are busy.
          runbook_url: docs/runbooks.md#apislow

      - alert: CallErrors
        expr: sum by (method) (rate(dts_rpc_calls_total{outcome="error"}[5m])) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: RPC calls of {{ $labels.method }} fail with errors
          description: These are internal errors of task-managers, not normal refusals. Their logs have the stack traces.
          runbook_url: docs/runbooks.md#callerrors

      - alert: LogErrors
        expr: sum by (role, member) (increase(dts_log_messages_total{level="error"}[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }} logs errors"
          description: dts logs an error only for unexpected problems. Read the log of this process.
          runbook_url: docs/runbooks.md#logerrors

      - alert: FilesRunOut
        expr: process_open_fds{job="dts"} / process_max_fds{job="dts"} > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }} uses {{ $value | humanizePercentage }} of its file descriptors"
          description: At 100% it can accept no connections and start no commands.
          runbook_url: docs/runbooks.md#filesrunout
