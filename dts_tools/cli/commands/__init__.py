"""The commands of `dts`, a file each. dts_tools/cli/root.py says how other packages add theirs."""

COMMANDS = {
    "login": "dts_tools.cli.commands.login:login",
    "logout": "dts_tools.cli.commands.login:logout",
    "whoami": "dts_tools.cli.commands.whoami:whoami",
    "submit": "dts_tools.cli.commands.submit:submit",
    "get": "dts_tools.cli.commands.tasks:get",
    "list": "dts_tools.cli.commands.tasks:list_tasks",
    "logs": "dts_tools.cli.commands.logs:logs",
    "trace": "dts_tools.cli.commands.trace:trace",
    "cancel": "dts_tools.cli.commands.tasks:cancel",
    "retry": "dts_tools.cli.commands.retry:retry",
    # A plug-in has it, but finding that would take longer than the command.
    "run": "stage5_ops.automation.jobs.cli.run:run",
    "schedule": "dts_tools.cli.commands.schedule:schedule",
    "workflow": "dts_tools.cli.commands.workflow:workflow",
    "dlq": "dts_tools.cli.commands.dead_letters:dlq",
    "agent": "dts_tools.cli.commands.agents:agent",
    "audit": "dts_tools.cli.commands.audit:audit",
    "up": "dts_tools.cli.commands.cluster:up",
    "ps": "dts_tools.cli.commands.cluster:ps",
    "env": "dts_tools.cli.commands.cluster:env",
    "fault": "dts_tools.cli.commands.cluster:fault",
    "down": "dts_tools.cli.commands.cluster:down",
    "infra": "dts_tools.cli.commands.infra:infra",
    "tiny": "dts_tools.cli.commands.tiny:tiny",
    "demo": "dts_tools.cli.commands.demo:demo",
    "learn": "dts_tools.cli.commands.learn:learn",
    "read": "dts_tools.cli.commands.read:read",
    "verify": "dts_tools.cli.commands.verify:verify",
    "replay": "dts_tools.cli.commands.replay:replay",
    "look": "dts_tools.cli.commands.look:look",
    "diff": "dts_tools.cli.commands.diff:diff",
    "doctor": "dts_tools.cli.commands.doctor:doctor",
    "launcher": "dts_tools.cli.commands.launcher:launcher",
    "redis": "dts_tools.cli.commands.redis:redis",
    "bench": "dts_tools.cli.commands.bench:bench",
    "completion": "dts_tools.cli.commands.completion:completion",
    "docs": "dts_tools.cli.commands.docs:docs",
}
"""Where each command is defined. To find it by an entry point takes longer than most commands need."""
COMPLETE = "_DTS_COMPLETE"
"""The environment variable by which a shell asks for completions; the scripts of `dts completion` set it."""
