# Queries that alerts and dashboards share. Names are level:metric:operation.
groups:
  - name: dts-who
    rules:
      - record: dts:members:up
        expr: count by (role) (up{job="dts"} == 1)
      - record: dts:leaders:sum
        expr: sum(dts_scheduler_leading)
      - record: dts:leader_epoch:max
        expr: max(dts_scheduler_epoch)
      # Only the leader reports the number of agents; the others report 0.
      - record: dts:agents:live
        expr: max(dts_scheduler_agents)
      - record: dts:slots:live
        expr: max(dts_scheduler_slots)
      - record: dts:member_start_seconds:max
        expr: max by (role, member) (process_start_time_seconds{job="dts"})

  - name: dts-work-figures
    rules:
      # Every task-manager reports on the same store, so take the maximum, not the sum.
      - record: dts:tasks:max
        expr: max by (status) (dts_tasks)
      - record: dts:bus_waiting:max
        expr: max by (destination) (dts_bus_waiting)
      - record: dts:schedule_times:max
        expr: max by (outcome) (dts_schedule_times)
      - record: dts:attempts:rate5m
        expr: sum by (type, status, reason) (rate(dts_agent_attempts_total[5m]))
      - record: dts:store_answers:rate5m
        expr: sum by (verb, answer) (rate(dts_store_answers_total[5m]))
      - record: dts:store_refused:rate5m
        expr: sum by (verb, answer) (rate(dts_store_answers_total{answer!~"OK|SAME|REQUESTED"}[5m]))
      - record: dts:task_wait_seconds:p95_5m
        expr: histogram_quantile(0.95, sum by (le) (rate(dts_task_wait_seconds_bucket[5m])))
      - record: dts:task_end_to_end_seconds:p95_5m
        expr: histogram_quantile(0.95, sum by (le) (rate(dts_task_end_to_end_seconds_bucket[5m])))

  - name: dts-door-figures
    rules:
      # There are too many routes and codes to export zeros, and `rate` ignores the first value of a series. So the whole
      # value of a new series counts, divided by the interval. It is new if a scrape before the interval did not have it.
      - record: dts:api_requests:rate5m
        expr: >-
          sum by (method, route, code) (
            (dts_api_requests_total unless dts_api_requests_total offset 5m)
            / ignoring (method, route, code, le) group_left () (time() - timestamp(up offset 5m) and up offset 5m == 1)
            or rate(dts_api_requests_total[5m]))
      - record: dts:api_request_seconds:p99_5m
        expr: >-
          histogram_quantile(0.99, sum by (method, route, le) (
            (dts_api_request_seconds_bucket unless dts_api_request_seconds_bucket offset 5m)
            / ignoring (method, route, code, le) group_left () (time() - timestamp(up offset 5m) and up offset 5m == 1)
            or rate(dts_api_request_seconds_bucket[5m])))
      - record: dts:rpc_calls:rate5m
        expr: sum by (method, outcome) (rate(dts_rpc_calls_total[5m]))
