jobId: clean-up
description: Delete old database dumps
params:
  days: {type: integer, min: 1, default: 30, description: Keep the dumps of this many days}
  delete: {type: boolean, default: false, description: Delete the files instead of only listing them}
task:
  labels: {role: db}
  timeout: 4h
  env: {DUMPS: /var/backups/postgres}
  content: |
    if [ "$PARAM_DELETE" = true ]; then set -- -delete; fi
    find "$DUMPS" -type f -name '*.dump' -mmin "+$((PARAM_DAYS * 24 * 60))" -print "$@"
schedule:
  cron: 30 4 * * *
  timezone: Europe/Berlin
  params: {delete: true}
# Tells the team's chat if the run has not even started by 06:30.
lateAfter: 2h
