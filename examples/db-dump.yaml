jobId: db-dump
description: Dump a PostgreSQL database, and check that the dump can be read
params:
  database: {type: text, pattern: '[a-z][a-z0-9_]*', maxLength: 63, description: The database to dump}
task:
  labels: {role: db}
  env: {PGHOST: localhost, PGPORT: 5432, PGUSER: backup, DUMPS: /var/backups/postgres}
  secrets: {PGPASSWORD: backup-password}
  limits: {db-dump: 1}
  timeout: 4h
  content: |
    umask 077
    file="$DUMPS/$PARAM_DATABASE-$(date -u +%Y%m%dT%H%M%SZ).dump"
    # Only a complete dump gets the final name.
    trap 'rm -f "$file.part"' EXIT
    pg_dump --no-password --format=custom --file="$file.part" "$PARAM_DATABASE"
    pg_restore --list "$file.part" > /dev/null
    mv "$file.part" "$file"
    echo "$file"
