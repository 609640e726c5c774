"""The words that people guess, and the commands that they stand for. Help and docs use none of them."""

ALIASES = {
    "add": "create new set",
    "set": "update edit",
    "get": "show view inspect describe info status",
    "list": "ls ps",
    "remove": "delete rm del drop",
    "end": "remove delete rm revoke",
    "run": "start trigger",
    "submit": "add create new run",
    "logs": "log output tail",
    "wait": "watch",
    "cancel": "stop kill abort",
    "retry": "rerun restart",
    "history": "runs",
    "pause": "disable suspend",
    "resume": "enable unpause undrain",
    "reject": "deny",
    "artifacts": "artifact",
    "task": "tasks runs",
    "job": "jobs",
    "workflow": "workflows",
    "schedule": "schedules cron",
    "calendar": "calendars",
    "agent": "agents worker workers node nodes",
    "secret": "secrets",
    "token": "tokens",
    "project": "projects",
    "hook": "hooks webhook webhooks",
    "notify": "notifications",
}
"""Each command's other names, in any group. A command that really has such a name always wins."""

BORROWED = {
    "job": "run apply logs wait cancel retry backfill",
    "schedule": "logs wait",
    "workflow": "get logs wait cancel retry trace artifacts approve",
    "server": "status backup restore",
    "task": "submit get list logs wait cancel retry trace artifacts",
    "auth": "login logout whoami token",
}
"""The commands of `dts` itself that also work after this word, like `dts job run`."""

_FROM_FILES = "Jobs come from files: `dts apply FILE` adds or changes one, and `dts job --help` has an example."
ADVICE = {
    "job add": _FROM_FILES,
    "job set": _FROM_FILES,
    "schedule set": "`dts schedule add ID --replace …` or `dts schedule apply FILE` changes a schedule.",
    "schedule start": "`dts schedule run ID` starts a run now, and `dts schedule resume ID` ends a pause.",
    "schedule history": "`dts schedule get ID` shows its last runs.",
    "schedule cancel": "`dts schedule pause ID` stops further runs, and `dts cancel RUN` ends one.",
    "secret get": "No command shows a secret's value. `dts secret list` shows who may use it.",
    "agent add": "`dts agent token` prints the command that joins a machine.",
    "agent get": "`dts agent list` shows the agents, with --json all their details.",
    "agent logs": "`dts list --agent ID` lists its tasks. Its own log is on its machine; see `dts docs logging`.",
    "workflow run": "`dts run JOB` starts a job, and `dts workflow submit FILE` a workflow from a file.",
    "agent pause": "`dts agent drain ID` stops giving it new tasks.",
    "agent remove": "`dts agent revoke ID` ends a machine's access.",
    "server run": "`dts server` starts it, and `dts service install server` keeps it running.",
    "server cancel": "Ctrl-C stops `dts server`. For a service, use `systemctl stop dts-server`.",
    "auth get": "`dts whoami` shows your login.",
    "dts config": "`dts whoami` shows your server, `dts login URL` changes it, and `dts docs settings` lists the rest.",
    "dts init": "`dts server` sets up a server, and `dts job --help` shows a first job.",
    "dts validate": "`dts apply --dry-run FILE` checks a file.",
    "dts download": "`dts artifacts RUN -o DIR` downloads the files of a run.",
    "dts approvals": "`dts approve` lists the runs that wait for an approval.",
    "dts remove": "Runs are removed when their retention ends; `dts cancel RUN` ends one. For other things, begin "
    "with their kind, like `dts job remove JOB`.",
    "dts add": "`dts submit COMMAND` starts a task, and `dts apply FILE` adds jobs. For other things, begin with their "
    "kind, like `dts schedule add`.",
    "dts exec": "`dts submit --wait COMMAND` runs a command on an agent.",
    "dts version": "`dts --version` prints it.",
}
"""For guesses that no command matches exactly. The verb also stands for its aliases."""

OPTION_ADVICE = {
    **dict.fromkeys(("--format", "--output", "-o", "--jq"), "--json prints JSON, and a pipe gets columns with tabs."),
    **dict.fromkeys(("-d", "--detach"), "Leave it out: commands wait for a run only with --wait."),
    **dict.fromkeys(("logs --tail", "logs -n"), "For the last lines, use `dts logs RUN | tail`."),
    **dict.fromkeys(
        ("run -f", "run -e", "run --env"), "Give parameters with -p NAME=VALUE; --wait follows the output."
    ),
    **dict.fromkeys(("--body", "--value"), "A secret's value comes from a prompt, or `dts secret set NAME < FILE`."),
    **dict.fromkeys(("ps -a", "ps --all", "list --all"), "`dts list` shows running and ended tasks."),
    **dict.fromkeys(
        ("backfill --from", "backfill --until", "backfill --to", "backfill --hours", "backfill --months"),
        "`dts backfill JOB --days A..B` takes a range of days, hours or months.",
    ),
    "backfill --days": "Give times with --from and --until, or for a job use `dts backfill JOB --days A..B`.",
    **dict.fromkeys(("close --reason", "close --comment"), "Say why with --note."),
    **dict.fromkeys(("pause --note", "pause --comment"), "Say why with --reason."),
    **dict.fromkeys(("approve --note", "approve --reason", "reject --note", "reject --reason"), "Say why with -m."),
    **dict.fromkeys(("cancel --note", "cancel --reason"), "A cancel has no note, unless --close NOTE closes its day."),
    "approve --wait": "Approve it, and then use `dts wait RUN`.",
    "logs --step": "Name the step after its run, like `dts logs release#42.build`.",
    "apply -f": "Name the files without an option: `dts apply FILE`.",
    "list --failed": "Use --status failed.",
    "retry --failed": "Leave it out: `dts retry RUN` repeats only what failed.",
    "status ARGUMENT": "`dts get RUN` shows the status of a run.",
    "list ARGUMENT": "`dts job history JOB` lists the runs of a job, and `dts list --name NAME` finds tasks.",
}
"""For unknown options and surplus arguments, of any command or of the named one."""


def meanings(word: str) -> list[str]:
    """Return the word, and the names of the commands that it can stand for."""
    return [word, *(name for name, others in ALIASES.items() if word in others.split())]
