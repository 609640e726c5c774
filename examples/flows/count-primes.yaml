jobId: count-primes
description: Count prime numbers, with one task for each block of 100 numbers
files: [primes.py]
params:
  blocks: {type: integer, min: 0, max: 10000, default: 100, description: How many blocks to search}
workflow:
  tasks:
    list:
      content: seq 1 "$PARAM_BLOCKS" > "$TASK_RETURN"
      returns: lines
    count:
      type: CALL
      content: primes:count
      reuse: true
      forEach: {task: list}
      atOnce: 50
    total:
      type: CALL
      content: primes:total
      params: {counts: {task: count}}
