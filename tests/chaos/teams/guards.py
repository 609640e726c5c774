"""Switches off each safety check of the features for teams, one at a time. At least one test must fail then.

python -m tests.chaos.teams.guards          or with words from their names, to try only these
"""

from tests.stage1.guards import guards_command, tested_by

STORE, DECIDE = "common/store/scripts", "stage5_ops/automation/approvals/scripts/decide.lua"
LATE, HOOKS, LOGIN = "stage5_ops/automation/late_runs", "stage5_ops/automation/webhooks", "stage5_ops/access/login"
MARK, PROVIDER = f"{LATE}/scripts/mark_late.lua", f"{LOGIN}/oidc/provider.py"
CONSOLE, RUNNERS = "stage5_ops/console/security.py", "stage5_ops/system/runners"
JOIN = "stage5_ops/agents/enrollment/scripts/join.lua"
JOBS, GATE = "stage5_ops/automation/jobs", "stage5_ops/access/secrets/gate.py"
RULES = "stage5_ops/automation/approvals/scripts/approval_rules.lua"
APPROVALS, AUDIENCE = (
    "stage5_ops/automation/approvals/scripts/approvals.lua",
    "stage5_ops/automation/notifications/audience.py",
)

GUARDS = (
    *tested_by(
        "stage5/access/trust/test_holes_of_0_5.py",
        ("trust: a copy runs today's job", f"{JOBS}/resolver.py", "if run is None or revision is None:", "if True:"),
        (
            "trust: a named job is protected",
            f"{JOBS}/protection.py",
            "not self._is_protected_itself(user, outer)",
            "True",
        ),
        (
            "trust: results are withheld",
            "common/features/outputs/needed.py",
            'if not gives(wanted, fields.trusted == "1"):',
            "if False:",
        ),
        ("trust: no approval by an author", DECIDE, "has_caller(rule.writtenBy or {})", "false"),
    ),
    *tested_by(
        "stage5/access/trust/test_todays_job.py",
        (
            "trust: a waiting step gets the approval",
            "stage5_ops/base/store/scripts/used.lua",
            "approvals_used == 1",
            "false",
        ),
        ("trust: a removed job keeps its approval", RULES, "if not summary.approval then", "if false then"),
        ("trust: no secret for an old retry", GATE, 'stored.vouched == "0"', "False"),
        ("trust: no secret after a long wait", GATE, "return workflow.trust.trusted or", "return True or"),
        ("trust: an admin names only one run", APPROVALS, "    named = '0'\n", ""),
        ("trust: a reused number is another revision", GATE, "created_at = built_at", "created_at = ''"),
    ),
    *tested_by(
        "stage5/access/trust/test_protected_jobs.py",
        ("trust: no input in an operator's workflow", f"{JOBS}/inputs.py", " if whole.trusted else NOTHING", ""),
        ("trust: no input after a late approval", RULES, "      Trust.guard_input(task, workflow, job)\n", ""),
    ),
    *tested_by(
        "stage5/access/trust/test_approvers.py",
        (
            "trust: a run records its schedulers",
            "stage5_ops/automation/jobs/scripts/runs.lua",
            "new.fired_for ~= nil",
            "false",
        ),
        (
            "trust: a cancel ends an unapproved run",
            "common/features/workflows/store.py",
            "task.approval == WAITING",
            "False",
        ),
    ),
    *tested_by(
        "stage5/access/trust/test_receivers.py",
        ("trust: a step borrows no receiver", AUDIENCE, "== run_of", "in jobs"),
    ),
    *tested_by(
        "stage5/access/trust/test_trusted_tasks.py",
        (
            "trust: not by a pause",
            "common/features/schedules/pausing.py",
            "acting_as(admin=False)",
            "acting_as(admin=True)",
        ),
        ("trust: not with untrusted results", f"{JOBS}/inputs.py", "elif own.input and untrusted:", "elif False:"),
    ),
    *tested_by(
        "stage5/history/artifacts/test_transfers.py",
        ("trust: files are withheld", "stage5_ops/base/agent_api/needs.py", "if not self.input:", "if True:"),
    ),
    *tested_by(
        "stage5/automation/approvals/test_tasks.py",
        (
            "approval: the leader assigns no unapproved task",
            f"{STORE}/hooks.lua",
            "(task.id, task.unapproved)",
            "(task.id)",
        ),
        ("approval: the start gate refuses it", f"{STORE}/hooks.lua", "return not task.unapproved", "return true"),
        (
            "approval: the end uses it up",
            "stage5_ops/automation/jobs/flows/scripts/ends.lua",
            "if approval then",
            "if false then",
        ),
        ("approval: a retry needs a new one", f"{STORE}/hooks.lua", "approval, task.job,", "approval, false,"),
        ("approval: not by who asked for the run", DECIDE, "has_caller(requesters(member))", "false"),
        ("approval: not without a token", DECIDE, "elseif not caller then", "elseif false then"),
        ("approval: not after its expiry", DECIDE, "now) <= Time.now then", "now) <= 0 then"),
        ("approval: not for another request", DECIDE, "approval.askedAt ~= seen", "false"),
    ),
    *tested_by(
        "stage5/automation/approvals/test_workflows.py",
        ("approval: only with the role", DECIDE, "and rule.role ~= 'operator'", "and false"),
        ("approval: not by the schedule's author", f"{STORE}/hooks.lua", "ApprovalRules.note_people(task.key)", ""),
        ("approval: also after its needs", f"{STORE}/hooks.lua", "task.unapproved then -- An", "false then -- An"),
    ),
    *tested_by(
        "stage5/automation/approvals/test_child_runs.py",
        ("child run: a retry asks again", RULES, "(lacking or retried_alone)", "lacking"),
        ("child run: a new approval holds it", RULES, "(lacking or retried_alone)", "retried_alone"),
        ("child run: no lower role", f"{STORE}/hooks.lua", "ApprovalRules.inherit_role(task.key, task.workflow)", ""),
        ("child run: its authors count", APPROVALS, ".. workflow, 'writtenBy')", ".. workflow, 'none')"),
        ("approval: it holds an assigned task", RULES, "if not stricter_rule(id) then", "if true then"),
    ),
    *tested_by(
        "stage5/automation/late_runs/test_runs.py",
        ("late: not if it ended in time", f"{LATE}/services.py", "if ended_by(", "if False and ended_by("),
        ("late: also if it has ended meanwhile", f"{LATE}/runs.py", "finished_at <= time", "finished_at"),
    ),
    *tested_by(
        "stage5/automation/late_runs/test_races.py",
        ("late: only once", MARK, "marked or not late_at or not Shared.unchanged(late, name, seen)", "not late_at"),
    ),
    *tested_by(
        "stage5/automation/late_runs/test_schedules.py",
        ("late: not again when the run is created", MARK, "if created < late_at or", "if true or"),
        (
            "late: counts from the nominal time",
            "stage5_ops/automation/jobs/scripts/runs.lua",
            "nominal_time(new) or ",
            "",
        ),
    ),
    *tested_by(
        "stage5/automation/calendars/test_firing.py",
        (
            "calendar: a decision by an old one is refused",
            f"{STORE}/fire.lua",
            "Hooks.read.revision(stored) ~= change.revision",
            "stored.revision ~= string.match(change.revision, '^[^/]*')",
        ),
        (
            "calendar: a schedule gets the current one",
            "stage5_ops/automation/jobs/scripts/job_schedules.lua",
            "elseif new.calendar ~= ''",
            "elseif false",
        ),
        (
            "calendar: a used one stays",
            "stage5_ops/automation/calendars/scripts/delete_calendar.lua",
            "if users[1]",
            "if false",
        ),
    ),
    *tested_by(
        "stage5/automation/webhooks/test_deliveries.py",
        ("hook: copies get one run", f"{HOOKS}/scripts/claim.lua", "if not seen then", "if true then"),
        ("hook: a ping can't come again as a push", f"{HOOKS}/receiver.py", "payload.event != claim.event", "False"),
        (
            "hook: a changed job is checked again",
            "stage5_ops/automation/jobs/starting.py",
            "if start.revision and",
            "if False and",
        ),
    ),
    *tested_by(
        "stage5/automation/webhooks/test_signatures.py",
        ("hook: an old timestamp is refused", f"{HOOKS}/signatures.py", "<= allowed", ">= 0"),
        ("hook: the signature is checked", f"{HOOKS}/signatures.py", "if any(hmac.", "if True or any(hmac."),
    ),
    *tested_by(
        "stage5/automation/webhooks/test_senders.py",
        ("hook: Gitee's signature is for one body", f"{HOOKS}/receiver.py", "first.key == digest", "True"),
    ),
    *tested_by(
        "stage5/access/login/test_code_flow.py",
        ("login: the issuer is checked", PROVIDER, '"iss": {"essential": True, "value": config.issuer},', ""),
        ("login: the nonce is checked", PROVIDER, '"nonce": nonce, "client_id"', '"client_id"'),
        ("login: the expiry is checked", PROVIDER, "time()), LEEWAY)", "time()), 10**10)"),
    ),
    *tested_by(
        "stage5/access/login/test_other_providers.py",
        ("login: an address must be verified", f"{LOGIN}/oidc/claims.py", "is_groups_claim and not verified", "False"),
        ("login: two clients give one person", PROVIDER, "if is_other and ", "if False and "),
    ),
    *tested_by(
        "stage5/access/login/test_sessions.py",
        ("login: an ID token counts once", f"{LOGIN}/scripts/start_session.lua", "if used_by then", "if false then"),
    ),
    *tested_by(
        "stage5/access/tokens/test_console.py",
        ("console: a logout ends copies of the cookie", CONSOLE, "if token is None or logged_out:", "if not token:"),
    ),
    *tested_by(
        "stage5/system/runners/test_every_route.py",
        ("console: no form of any size without a session", CONSOLE, "not 0 < (request", "not 0 <= (request"),
        ("login: a small body", f"{LOGIN}/device/routes.py", "DevicePoll, 16_384", "DevicePoll"),
    ),
    *tested_by(
        "stage5/system/runners/test_runs.py",
        ("runner: no stored error", f"{RUNNERS}/views.py", "if result:", "if False:"),
        ("runner: no names in an approval", f"{RUNNERS}/views.py", "if job and job.approval:", "if False:"),
        ("runner: no foreign settings", f"{RUNNERS}/views.py", "_SPEC if own_job else _FOREIGN_SPEC", "_SPEC"),
    ),
    *tested_by(
        "stage5/agents/enrollment/test_join.py",
        ("secret: not for a free name", "stage5_ops/access/secrets/operations.py", "(taken and ", "(True and "),
        ("secret: its name is not free", JOIN, "return { token.project and 'FOREIGN' or 'HAS_SECRET' }", ""),
    ),
)

if __name__ == "__main__":
    guards_command(GUARDS)(prog_name="python -m tests.chaos.teams.guards")
