jobId: sales-report
description: Sales of one day by product, as CSV
params:
  day: {type: date, description: The day of the orders}
  region: {type: choice, choices: [eu, us], default: eu, description: Where the orders came from}
  top: {type: integer, min: 1, max: 1000, default: 20, description: How many products to list}
task:
  labels: {role: db}
  env: {PGHOST: localhost, PGPORT: 5432, PGUSER: reports, PGDATABASE: shop}
  secrets: {PGPASSWORD: reports-password}
  timeout: 10m
  # psql quotes each :'variable', so no value becomes a part of the SQL.
  content: |
    # Files in $TASK_ARTIFACTS are kept for download.
    csv="$TASK_ARTIFACTS/sales-$PARAM_REGION-$PARAM_DAY.csv"
    psql --no-password --no-psqlrc --csv -v ON_ERROR_STOP=1 -o "$csv" \
      -v day="$PARAM_DAY" -v region="$PARAM_REGION" -v top="$PARAM_TOP" <<'SQL'
    SELECT product, count(*) AS orders, sum(amount) AS amount
    FROM orders WHERE day = :'day' AND region = :'region'
    GROUP BY product ORDER BY amount DESC LIMIT :'top';
    SQL
    cat "$csv"
