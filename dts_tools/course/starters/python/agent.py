"""Your agent. `dts learn` starts and checks it."""

import json
import os
import subprocess

from redis import Redis

redis = Redis.from_url(os.environ["DTS_REDIS_URL"], decode_responses=True)

# Wait for a message, one second at a time: redis-py gives up after five seconds without an answer.
while not (taken := redis.brpop("queue:tasks", timeout=1)):
    pass
# The message comes with the name of its list.
_, message = taken
task = json.loads(message)

# With `errors`, the output is text, and bytes that are not UTF-8 raise no error.
done = subprocess.run(["sh", "-c", task["content"]], stdout=subprocess.PIPE, errors="replace")
print(task["taskId"], "printed", done.stdout)
