"""Switches off each safety check of the features for teams, one at a time. At least one test must fail then.

python -m tests.chaos.teams.guards          or with words from their names, to try only these
"""

from tests.stage1.guards import guards_command, tested_by

STORE, DECIDE = "common/store/scripts", "stage5_ops/approvals/scripts/decide.lua"
LATE, HOOKS, LOGIN = "stage5_ops/late_runs", "stage5_ops/webhooks", "stage5_ops/login"
MARK, PROVIDER = f"{LATE}/scripts/mark_late.lua", f"{LOGIN}/oidc/provider.py"

GUARDS = (
    *tested_by(
        "approvals/test_tasks.py",
        ("approval: the leader assigns no unapproved task", f"{STORE}/assign.lua", "elseif found[11]", "elseif false"),
        ("approval: the start gate refuses it", f"{STORE}/start.lua", "stopped or found[9] or", "stopped or"),
        ("approval: the end uses it up", f"{STORE}/dependencies.lua", "final[after] and found[5]", "false"),
        ("approval: a retry needs a new one", f"{STORE}/retry.lua", "if found[11] then", "if false then"),
        ("approval: not by who asked for the run", DECIDE, "if asked_by_caller(member) then", "if false then"),
        ("approval: not without a token", DECIDE, "elseif not caller then", "elseif false then"),
        ("approval: not after its expiry", DECIDE, "or now) <= now then", "or now) <= 0 then"),
        ("approval: not for another request", DECIDE, "approval.askedAt ~= seen", "false"),
    ),
    *tested_by(
        "approvals/test_workflows.py",
        ("approval: only with the role", DECIDE, "and admin ~= '1'", "and false"),
        ("approval: not by the schedule's author", f"{STORE}/create_task.lua", "    note_schedulers(task)\n", ""),
        ("approval: also after its needs", f"{STORE}/resolve_dependencies.lua", "if found[9] then", "if false then"),
    ),
    *tested_by(
        "late_runs/test_runs.py",
        ("late: not if it ended in time", f"{LATE}/services.py", "self._runs.ended_by(state, ", "False and (state, "),
        ("late: also if it has ended meanwhile", f"{LATE}/runs.py", '"" < end <= time', '"" < end'),
    ),
    *tested_by(
        "late_runs/test_races.py",
        ("late: only once", MARK, "marked or not late_at or not unchanged(name, ARGV[4])", "not late_at"),
    ),
    *tested_by(
        "late_runs/test_schedules.py",
        ("late: not again when the run is created", MARK, "if created < late_at or", "if true or"),
        ("late: counts from the nominal time", f"{STORE}/create_task.lua", "(scheduled.at or now)", "now"),
    ),
    *tested_by(
        "calendars/test_firing.py",
        (
            "calendar: a decision by an old one is refused",
            f"{STORE}/fire.lua",
            "found[1] .. (found[8] and '/' .. found[8] or '') ~= revision",
            "found[1] ~= string.match(revision, '^[^/]*')",
        ),
        (
            "calendar: a schedule gets the current one",
            f"{STORE}/write_schedule.lua",
            "elseif calendar ~= ''",
            "elseif false",
        ),
        ("calendar: a used one stays", "stage5_ops/calendars/scripts/delete_calendar.lua", "if users[1]", "if false"),
    ),
    *tested_by(
        "webhooks/test_deliveries.py",
        ("hook: copies get one run", f"{HOOKS}/scripts/claim.lua", "if not seen then", "if true then"),
        ("hook: a ping can't come again as a push", f"{HOOKS}/receiver.py", "payload.event != claim.event", "False"),
        (
            "hook: a changed job is checked again",
            "stage5_ops/jobs/starting.py",
            "if start.revision and",
            "if False and",
        ),
    ),
    *tested_by(
        "webhooks/test_signatures.py",
        ("hook: an old timestamp is refused", f"{HOOKS}/signatures.py", "<= TOLERANCE", ">= 0"),
        ("hook: the signature is checked", f"{HOOKS}/signatures.py", "if any(hmac.", "if True or any(hmac."),
    ),
    *tested_by(
        "login/test_code_flow.py",
        ("login: the issuer is checked", PROVIDER, '"iss": {"essential": True, "value": config.issuer},', ""),
        ("login: the nonce is checked", PROVIDER, '"nonce": nonce, "client_id"', '"client_id"'),
        ("login: the expiry is checked", PROVIDER, "time()), LEEWAY)", "time()), 10**10)"),
    ),
    *tested_by(
        "login/test_sessions.py",
        ("login: an ID token counts once", f"{LOGIN}/scripts/start_session.lua", "if used_by then", "if false then"),
    ),
)

if __name__ == "__main__":
    guards_command(GUARDS)(prog_name="python -m tests.chaos.teams.guards")
