jobId: settle
params:
  day: {type: date, default: yesterday}
  shops: {type: integer, min: 1, default: 9, description: How many shops there are}
workflow:
  tasks:
    settle:
      shards: 3
      http:
        url: http://127.0.0.1:8081/jobs/settle
        headers: {Authorization: Bearer $BILLING_TOKEN}
        json: {day: {from: day}, shops: {from: shops}}
        expect: {json: {code: 200}}
      secrets: {BILLING_TOKEN: settle-token}
      timeout: 30m
      retries: 2
      retryDelay: 30s
schedule: {cron: 0 2 * * *, timezone: Asia/Shanghai}
