jobs:
  load:
    description: Load the orders of one day
    params:
      day: {type: date, default: yesterday}
    workflow:
      tasks:
        orders:
          # Replace it with your import. It fails if the day's file is missing.
          content: wc -l < "/srv/shop/orders-$PARAM_DAY.csv" > "$TASK_RETURN"
          returns: json
  load-report:
    description: Report each successful load
    params:
      day: {type: date}
      rows: {type: integer, min: 0}
    after:
      job: load
      when: success
      params: {day: {from: day}, rows: {task: orders}}
    task:
      content: echo "$PARAM_ROWS orders on $PARAM_DAY"
