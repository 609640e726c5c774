"""Defines the four dashboards. `python -m stage5_ops.monitoring.dashboards.definitions` writes their JSON files.

Rates use $__rate_interval, which Grafana derives from the time range shown. Alerts use the rules in rules.yml.
"""

import json
from pathlib import Path

from stage5_ops.monitoring.dashboards.panels import Dashboard, Panel, Query, document

MINE = 'member=~"$member"'


def _rate(figure: str, by: str, only: str = "") -> str:
    chosen = f"{{{only}}}" if only else ""
    rate = f"rate({figure}{chosen}[$__rate_interval])"
    if figure.startswith("dts_api_"):
        rate = f"{_rate_of_new(figure + chosen)} or {rate}"
    return f"sum by ({by}) ({rate})"


def _rate_of_new(series: str) -> str:
    """Return the query for the rate of the API's series that began in the interval. rules.yml explains it."""
    earlier, same_process = "offset $__rate_interval", "ignoring (method, route, code, le)"
    seconds = f"time() - timestamp(up {earlier}) and up {earlier} == 1"
    return f"({series} unless {series} {earlier}) / {same_process} group_left () ({seconds})"


def _occurred(counter: str, by: str, only: str = "") -> str:
    """Return the query for the label values that were counted in the time range shown."""
    return f"sum by ({by}) (increase({counter}{{{only}}}[$__range] @ end())) > 0"


def _active_rate(counter: str, by: str, only: str = "") -> str:
    """Return the query for a rate, without the lines that are zero in the whole time range shown."""
    return f"{_rate(counter, by, only)} and {_occurred(counter, by, only)}"


def _quantile(figure: str, share: float, by: str = "", only: str = "") -> str:
    """Return the query for a quantile of a histogram."""
    return f"histogram_quantile({share}, {_rate(f'{figure}_bucket', f'{by}, le' if by else 'le', only)})"


def _stat(title: str, expr: str, unit: str = "short", bad: float | None = None, *, below: bool = False) -> Panel:
    return Panel(title, [Query(expr)], unit, "stat", width=4, bad=bad, bad_below=below)


def _process(only: str) -> list[Panel]:
    """Return panels with the metrics that every process has."""
    return [
        Panel("Processor", [Query(f"rate(process_cpu_seconds_total{{{only}}}[$__rate_interval])", "{{member}}")]),
        Panel("Memory", [Query(f"process_resident_memory_bytes{{{only}}}", "{{member}}")], "bytes"),
        Panel("Open files", [Query(f"process_open_fds{{{only}}}", "{{member}}")]),
    ]


OVERVIEW = Dashboard(
    "dts-overview",
    "dts: overview",
    "The state of the system, its tasks, and their speed.",
    {
        "Now": [
            _stat("Leaders", "dts:leaders:sum", bad=1, below=True),
            _stat("Agents", "dts:agents:live", bad=1, below=True),
            _stat("Busy slots", "sum(dts_agent_running) / sum(dts_agent_slots)", "percentunit", 0.95),
            _stat("Waiting tasks", 'dts:tasks:max{status="PENDING"}'),
            _stat("Wait of the next task", "max(dts_next_waits_seconds)", "s", 60),
            _stat("Alerts", 'count(ALERTS{alertstate="firing", severity!="info"}) or vector(0)', bad=1),
        ],
        "Tasks": [
            Panel("Tasks by status", [Query('dts:tasks:max{status!~"SUCCESS|FAILED|CANCELLED"}', "{{status}}")]),
            Panel("Ended attempts", [Query(_rate("dts_agent_attempts_total", "status"), "{{status}}")], "ops"),
            Panel(
                "Failed attempts by reason",
                [
                    Query(
                        _active_rate("dts_agent_attempts_total", "reason", 'status!="SUCCESS"'),
                        "{{reason}}",
                        quiet=True,
                    )
                ],
                "ops",
            ),
            Panel(
                "Time until the start",
                [Query(_quantile("dts_task_wait_seconds", share), f"{share:.0%}") for share in (0.5, 0.95)],
                "s",
            ),
            Panel(
                "Time until the result is stored",
                [Query(_quantile("dts_task_end_to_end_seconds", share), f"{share:.0%}") for share in (0.5, 0.95)],
                "s",
            ),
            Panel("Messages waiting for task-managers", [Query("dts:bus_waiting:max", "{{destination}}")]),
        ],
        "Archive": [
            Panel(
                "Tasks waiting for the archive",
                [Query(f"max(dts_archive_{name})", name, quiet=True) for name in ("waiting", "failed")],
            ),
            Panel(
                "Archived tasks",
                [Query("max(rate(dts_archive_written[$__rate_interval]))", "tasks", quiet=True)],
                "ops",
            ),
            Panel("Wait of the oldest", [Query("max(dts_archive_wait_seconds)", "wait", quiet=True)], "s"),
            Panel(
                "Available parts",
                [Query("min by (part) (dts_archive_up)", "{{part}}", quiet=True)],
                about="This row is empty if the task-managers have no archive.",
                width=12,
            ),
            Panel(
                "Free disk space",
                [Query("min by (part) (dts_archive_free_bytes)", "{{part}}", quiet=True)],
                "bytes",
                about="Only for SQLite and a folder.",
                width=12,
            ),
        ],
        "Components": [
            Panel("Running processes", [Query("dts:members:up", "{{role}}")]),
            Panel("Requests", [Query(_rate("dts_api_requests_total", "code"), "{{code}}")], "reqps"),
            Panel(
                "Warnings and errors in logs",
                [
                    Query(
                        "sum by (role, level) (increase(dts_log_messages_total[$__rate_interval]))",
                        "{{role}} {{level}}",
                    )
                ],
            ),
        ],
    },
)

SCHEDULING = Dashboard(
    "dts-scheduling",
    "dts: scheduling",
    "The leader, the answers of the store, and the backlog of task-managers.",
    {
        "Leader": [
            Panel("Leader", [Query("dts_scheduler_leading", "{{member}}")], stacked=True),
            Panel("Term", [Query("dts_scheduler_epoch", "{{member}}")], about="Each new leader has a higher epoch."),
            Panel(
                "Live agents and slots",
                [Query("dts:agents:live", "agents"), Query("dts:slots:live", "slots")],
            ),
        ],
        "Assignment": [
            Panel("Waiting tasks", [Query('dts:tasks:max{status="PENDING"}', "PENDING")]),
            Panel("Wait of the next task", [Query("max(dts_next_waits_seconds)", "seconds")], "s"),
            Panel(
                "Assigned, started and ended tasks",
                [
                    Query(
                        _rate("dts_store_answers_total", "verb", 'answer="OK", verb=~"assign|start|report"'), "{{verb}}"
                    )
                ],
                "ops",
            ),
            Panel(
                "Writes refused by the store",
                [
                    Query(
                        _active_rate("dts_store_answers_total", "verb, answer", 'answer!~"OK|SAME|REQUESTED"'),
                        "{{verb}} {{answer}}",
                        quiet=True,
                    )
                ],
                "ops",
                about="A refusal protects a task from a late or repeated write. See the alert RefusedWrites.",
            ),
            Panel(
                "Tasks taken back from agents",
                [Query(_active_rate("dts_store_answers_total", "answer", 'verb="requeue"'), "{{answer}}", quiet=True)],
                "ops",
            ),
            Panel("Drained and quarantined agents", [Query("max by (why) (dts_shut_agents)", "{{why}}")]),
        ],
        "Task-managers": [
            Panel("Messages read", [Query(_rate("dts_manager_messages_total", "member"), "{{member}}")], "ops"),
            Panel(
                "Time since the last read",
                [Query("time() - dts_manager_take_timestamp_seconds", "{{member}}")],
                "s",
            ),
            Panel("Waiting messages", [Query("dts:bus_waiting:max", "{{destination}}")]),
            Panel(
                "Time since the store was last read", [Query("time() - max(dts_survey_timestamp_seconds)", "s")], "s"
            ),
            Panel("Dead letters", [Query("max by (destination) (dts_dead_letters)", "{{destination}}")]),
            Panel("Tasks given up", [Query("max(dts_given_up_tasks)", "tasks")]),
        ],
    },
)

AGENTS = Dashboard(
    "dts-agents",
    "dts: agents",
    "The load of each agent, the results of its attempts, and the time left on its lease.",
    {
        "Load": [
            Panel("Running tasks", [Query(f"dts_agent_running{{{MINE}}}", "{{member}}")], stacked=True),
            Panel("Busy slots", [Query(f"dts_agent_running{{{MINE}}} / dts_agent_slots", "{{member}}")], "percentunit"),
            Panel("Assigned, but not started", [Query(f"dts_agent_waiting{{{MINE}}}", "{{member}}")]),
        ],
        "Attempts": [
            Panel(
                "By result",
                [Query(_active_rate("dts_agent_attempts_total", "member, status", MINE), "{{member}} {{status}}")],
                "ops",
            ),
            Panel("By type", [Query(_active_rate("dts_agent_attempts_total", "type", MINE), "{{type}}")], "ops"),
            Panel(
                "Failures by reason",
                [
                    Query(
                        _active_rate("dts_agent_attempts_total", "member, reason", f'{MINE}, status!="SUCCESS"'),
                        "{{member}} {{reason}}",
                        quiet=True,
                    )
                ],
                "ops",
            ),
            Panel(
                "Run time (95 %)",
                [Query(_quantile("dts_agent_run_seconds", 0.95, "status", MINE), "{{status}}")],
                "s",
            ),
            Panel("Output", [Query(_rate("dts_agent_output_bytes_total", "member", MINE), "{{member}}")], "Bps"),
            Panel("Results not reported yet", [Query(f"dts_agent_unreported{{{MINE}}}", "{{member}}")]),
        ],
        "Safety and process": [
            Panel(
                "Lease left",
                [Query(f"dts_agent_lease_margin_seconds{{{MINE}}} / dts_agent_lease_seconds", "{{member}}")],
                "percentunit",
                about="At zero, the agent's tasks may be ended. LeaseMarginLow fires below 30 %.",
            ),
            Panel(
                "Uptime",
                [Query(f'time() - process_start_time_seconds{{job="dts", role="agent", {MINE}}}', "{{member}}")],
                "s",
            ),
            *_process(f'job="dts", role="agent", {MINE}'),
        ],
    },
    by_member="agent",
)

API = Dashboard(
    "dts-api",
    "dts: API and RPC",
    "Requests of clients, and RPC calls of task-apis and agents.",
    {
        "REST API": [
            Panel(
                "Requests by route",
                [Query(_rate("dts_api_requests_total", "method, route"), "{{method}} {{route}}")],
                "reqps",
            ),
            Panel(
                "Requests by code", [Query(_rate("dts_api_requests_total", "code"), "{{code}}")], "reqps", stacked=True
            ),
            Panel(
                "Server errors",
                [
                    Query(
                        _rate("dts_api_requests_total", "", 'code=~"5.."')
                        + " / "
                        + _rate("dts_api_requests_total", ""),
                        "5xx",
                        quiet=True,
                    )
                ],
                "percentunit",
            ),
            Panel(
                "Response time (median)", [Query(_quantile("dts_api_request_seconds", 0.5, "route"), "{{route}}")], "s"
            ),
            Panel(
                "Response time (99 %)", [Query(_quantile("dts_api_request_seconds", 0.99, "route"), "{{route}}")], "s"
            ),
            Panel(
                "Open requests",
                [Query("dts_api_open_requests", "{{member}}")],
                about="Each stream and each waiting request occupies one of the DTS_API_THREADS threads.",
            ),
        ],
        "RPC": [
            Panel("Calls", [Query(_active_rate("dts_rpc_calls_total", "method"), "{{method}}")], "ops"),
            Panel(
                "Response time (99 %)",
                [
                    Query(
                        _quantile("dts_rpc_call_seconds", 0.99, "method")
                        + " and "
                        + _occurred("dts_rpc_calls_total", "method"),
                        "{{method}}",
                    )
                ],
                "s",
            ),
            Panel(
                "Refused and failed calls",
                [
                    Query(
                        _active_rate("dts_rpc_calls_total", "method, outcome", 'outcome!="ok"'),
                        "{{method}} {{outcome}}",
                        quiet=True,
                    )
                ],
                "ops",
            ),
        ],
        "Processes": _process('job="dts", role=~"api|manager"'),
    },
)

BOARDS = {"overview": OVERVIEW, "scheduling": SCHEDULING, "agents": AGENTS, "api": API}
"""The dashboards, by the names of their files."""


def text(board: Dashboard) -> str:
    """Return the content of the JSON file."""
    return json.dumps(document(board), indent=1, ensure_ascii=False) + "\n"


if __name__ == "__main__":
    for name, board in BOARDS.items():
        Path(__file__).with_name(f"{name}.json").write_text(text(board), encoding="utf-8")
