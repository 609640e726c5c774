jobId: clicks
params: {hour: {type: hour, default: last-hour}}
schedule: {cron: '5 * * * *', timezone: UTC}
files: [warehouse.py]
task: {content: python3 warehouse.py load clicks "$PARAM_HOUR"}
---
jobId: traffic
params: {day: {type: date}}
after: clicks                   # when all hours of the day are done
files: [warehouse.py]
task: {content: python3 warehouse.py traffic "$PARAM_DAY"}
---
jobId: orders
params: {day: {type: date, default: yesterday}}
schedule: {cron: '0 2 * * *', timezone: UTC}
files: [warehouse.py]
task: {content: python3 warehouse.py load orders "$PARAM_DAY"}
---
jobId: payments
params: {day: {type: date, default: yesterday}}
schedule: {cron: '0 5 * * *', timezone: UTC}
files: [warehouse.py]
task:
  content: python3 warehouse.py load payments "$PARAM_DAY"
  retries: 36                   # the bank's file can be six hours late
  retryDelay: 10m
  backoff: fixed
---
jobId: revenue
params: {day: {type: date}}
after: [orders, payments]       # when both have done the day
files: [warehouse.py]
task: {content: python3 warehouse.py revenue "$PARAM_DAY"}
---
jobId: monthly
params: {month: {type: month}}
after: revenue                  # when all days of the month are done
files: [warehouse.py]
task: {content: python3 warehouse.py report "$PARAM_MONTH"}
