"""A starter for step 4.5: an RPC server that stores nothing, and does not register.

Your API calls it like this. If the provider is dead, that raises OSError or EOFError.

    with contextlib.closing(rpyc.SocketStream.connect(host, port)) as stream:
        connection = rpyc.connect_stream(stream)
        status, body = json.loads(connection.root.submit(json.dumps(task)))
"""

import json
import os

import rpyc


class TaskService(rpyc.Service):
    """Other programs can call the methods whose names begin with `exposed_`."""

    def exposed_submit(self, task: str) -> str:
        # Both sides send JSON: rpyc copies a text, but would send a dict only as a reference.
        print("a task:", json.loads(task))
        return json.dumps((201, {"taskId": "first"}))


rpyc.ThreadedServer(TaskService, hostname="127.0.0.1", port=int(os.environ["PORT"])).start()
