"""`dts simulate`: runs whole clusters of dts in one thread with a virtual clock, and checks that no task is lost.

The code of the agents, schedulers, task-managers and the API is the real one. Threads, clocks, files, the network, the
Redis servers and the commands of tasks are simulated. A seed determines the load, the faults and the order of all
events, so the same seed always gives the same run.

| module | contains |
|---|---|
| `command`, `worker_pool`, `worker` | the command, the processes that it starts, and what each of them does |
| `plan`, `load`, `clients` | what a seed determines: sizes, faults, and what clients submit and cancel |
| `run`, `verdict`, `shrinking` | one run, its check, and the search for a shorter run with the same violation |
| `guards/`, `sequence_diagram` | `--without`: runs without one safety check; diagrams of messages |
| `cluster`, `roles`, `api_server` | the simulated processes, and how faults are injected |
| `loop`, `threads` | the virtual clock, and replacements for `threading` and `time` |
| `network`, `rpc`, `redis/` | connections, calls between processes, and Redis servers |
| `joined`, `admin` | the connections of joined agents, and the admin who enrolls and revokes them |
| `machine`, `disk` | the commands of tasks, the agent's fence, and files |
| `fakes`, `patching` | which objects of the real modules are replaced during a run, and how |
"""
