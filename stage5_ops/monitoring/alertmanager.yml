# The configuration of Alertmanager for dts. Copy it to a folder outside of dts, and change the receivers there:
# their addresses and passwords are secrets.
# `python -m stage5_ops.monitoring.receiver` listens at the address below, and prints each alert as a line.
route:
  receiver: lines
  group_by: [alertname]
  group_wait: 15s
  group_interval: 1m
  repeat_interval: 4h
  routes:
    - receiver: lines
      matchers: [severity="critical"]
      group_wait: 5s
      repeat_interval: 1h

# If an alert is the consequence of a worse one, only the worse one is sent.
inhibit_rules:
  - source_matchers: [alertname="SurveyStale"]
    target_matchers: [severity=~"warning|info"]
    equal: [cluster]
  - source_matchers: [alertname="SurveyStale"]
    target_matchers: [alertname=~"NoLeader|NoAgents|ApiErrors"]
    equal: [cluster]
  - source_matchers: [alertname="KafkaUnavailable"]
    target_matchers: [alertname=~"AgentCannotReport|ManagerDoesNotTake|PendingTooOld|BacklogGrows"]
    equal: [cluster]
  - source_matchers: [alertname="NoLeader"]
    target_matchers: [alertname=~"SchedulersMissing|AgentsMissing|PendingTooOld|BacklogGrows|SlotsFull"]
    equal: [cluster]
  - source_matchers: [alertname="NoManagers"]
    target_matchers: [alertname=~"ManagersMissing|ApiErrors|ApiSlow|AgentCannotReport"]
    equal: [cluster]
  - source_matchers: [alertname="NoAgents"]
    target_matchers: [alertname=~"AgentsMissing|PendingTooOld|BacklogGrows"]
    equal: [cluster]

receivers:
  - name: lines
    webhook_configs:
      - url: http://127.0.0.1:9095/alerts
        send_resolved: true
