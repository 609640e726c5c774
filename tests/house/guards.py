"""Weakens checks of safety and rights as a careless change would, one at a time. A quick test must fail for each.

python -m tests.house.guards          or with words from their names, to try only these
"""

from tests.stage1.guards import guards_command, tested_by

STORE, ACCESS, AGENTS = "common/store/scripts", "stage5_ops/access", "stage5_ops/agents"
AUTOMATION = "stage5_ops/automation"
REPAIRS = f"{AUTOMATION}/repairs"

GUARDS = (
    *tested_by(
        "stage5/automation/once/test_once.py",
        ("once: no second run", f"{STORE}/hooks.lua", "or new.piece and WorkGate", "or false and WorkGate"),
        (
            "once: no retry of done work",
            f"{STORE}/hooks.lua",
            "and WorkGate.admit_retry",
            "and false and WorkGate.admit_retry",
        ),
        (
            "once: only the person who insists",
            "stage5_ops/automation/open_work/scripts/gate.lua",
            "key) == caller() and",
            "key) and",
        ),
    ),
    *tested_by(
        "stage5/automation/jobs/flows/test_undo_order.py::test_a_plain_workflow_is_undone_and_redone",
        (
            "rollback: in reverse order",
            f"{STORE}/hooks.lua",
            "if task.undoes and task.undoes ~= '' then",
            "if false then",
        ),
    ),
    *tested_by(
        "stage5/automation/jobs/flows/test_undoes.py::test_a_rollback_runs_only_if_a_step_that_it_undoes_has_begun",
        (
            "rollback: only if a step that it undoes has begun",
            "stage5_ops/automation/jobs/flows/scripts/handlers.lua",
            "not has_work_to_undo(undone, task.workflow, undone_at or '')",
            "false",
        ),
    ),
    *tested_by(
        "stage5/hosting/backup/test_hold.py::test_the_start_gate_refuses_an_assigned_task_until_the_resume",
        ("start gate: nothing starts on hold", f"{STORE}/start.lua", "elseif is_on_hold or not", "elseif not"),
    ),
    *tested_by(
        "common/store/test_verbs.py::test_a_verb_answers_and_changes_as_the_table_says",
        ("start gate: only for the boot that got the task", f"{STORE}/start.lua", " or task.boot ~= agent.boot", ""),
    ),
    *tested_by(
        "stage2/test_scans.py::test_a_boot_whose_task_exceeds_its_time_limit_by_far_loses_its_lease",
        (
            "lease: an evicted boot gets no new one",
            f"{STORE}/lease.lua",
            "if redis.call('ZSCORE', evicted",
            "if holder and redis.call('ZSCORE', evicted",
        ),
    ),
    *tested_by(
        "common/schedules/test_wrong_clock.py::test_a_running_task_is_not_taken_back_right_after_a_jump",
        (
            "lease: no task is taken back after a jump of the clock",
            f"{STORE}/requeue.lua",
            "and Clock.leases_in_doubt()",
            "and false",
        ),
    ),
    *tested_by(
        "common/schedules/test_wrong_clock.py::test_the_next_leader_gets_a_larger_epoch_after_the_clock_went_back",
        (
            "epoch: it grows after the clock went back",
            f"{STORE}/campaign.lua",
            "math.max((tonumber(epoch) or 0) + 1, micros)",
            "micros",
        ),
    ),
    *tested_by(
        "common/store/test_verbs.py::test_a_verb_answers_and_changes_as_the_table_says",
        (
            "epoch: an old leader takes back no stuck task",
            f"{STORE}/requeue.lua",
            "if is_stale_leader then",
            "if is_stale_leader and reason == 'AGENT_LOST' then",
        ),
    ),
    *tested_by(
        "common/store/test_assignment.py::test_the_store_enforces_the_limit_of_an_agent",
        (
            "scheduler: a batch counts against the agent's limit",
            f"{STORE}/assign.lua",
            "agent.task_count = agent.task_count + Attempts.add_in_flight(in_flight, task.id)",
            "Attempts.add_in_flight(in_flight, task.id)",
        ),
    ),
    *tested_by(
        "common/store/test_assignment.py::test_quarantine_ends_automatically_or_by_a_user",
        (
            "scheduler: no task for an agent in quarantine",
            f"{STORE}/assign.lua",
            " or Agents.quarantined(quarantined, name)",
            "",
        ),
    ),
    *tested_by(
        "stage5/automation/approvals/test_workflows.py::test_a_shared_request_needs_an_admin_if_one_of_its_tasks_does",
        (
            "approval: the rule of each covered task counts",
            f"{AUTOMATION}/approvals/scripts/decide.lua",
            "local rule = member.approval",
            "local rule = approval",
        ),
    ),
    *tested_by(
        "stage5/automation/jobs/flows/test_allow_failure.py::test_only_an_approved_step_may_fail",
        (
            "approval: allowFailure does not excuse an expired one",
            "stage5_ops/automation/jobs/flows/scripts/allowed.lua",
            ".state ~= 'approved'",
            ".state == 'rejected'",
        ),
    ),
    *tested_by(
        "stage5/automation/jobs/test_project_borders.py"
        "::test_the_runs_of_a_removed_project_are_not_those_of_a_later_one",
        (
            "project: no retry in a later project with the same id",
            f"{AUTOMATION}/borders.py",
            "any(run.created_at and run.created_at <= since for run in runs)",
            "False",
        ),
    ),
    *tested_by(
        "stage5/automation/jobs/test_project_borders.py::test_the_same_request_in_another_project_is_a_conflict",
        (
            "project: a workflow owns the ids of its later tasks",
            "stage5_ops/automation/projects/scripts/borders.lua",
            "string.gmatch(new.id .. '.', '()%.')",
            "string.gmatch(new.id, '()$')",
        ),
    ),
    *tested_by(
        "stage5/system/confinement/test_rights.py::test_the_patterns_of_a_runner_hold_only_in_their_own_project",
        (
            "project: a runner's patterns hold only in their project",
            "stage5_ops/system/confinement/service.py",
            "_job_patterns(self._rights.grants, owner.project)",
            "[job for grant in self._rights.grants for job in grant.jobs]",
        ),
    ),
    *tested_by(
        "stage5/system/quotas/test_max_running.py::test_a_task_on_the_way_to_its_agent_counts",
        (
            "project: maxRunning counts dispatched tasks",
            "stage5_ops/automation/projects/scripts/quotas.lua",
            " + ProjectIndexes.count_in_project(project, 'DISPATCHED')",
            "",
        ),
    ),
    *tested_by(
        "stage5/system/confinement/test_rights.py::test_a_call_for_two_projects_is_trusted_only_from_an_admin_of_both",
        (
            "project: an admin must be one in all projects of a call",
            "stage5_ops/system/confinement/service.py",
            "admin = all(",
            "admin = any(",
        ),
    ),
    *tested_by(
        "stage5/access/tokens/test_projects.py::test_a_token_with_other_rights_does_not_exist_whatever_its_name",
        (
            "token: only an admin of all its projects manages it",
            f"{ACCESS}/tokens/ownership.py",
            "all(map(is_admin_of",
            "any(map(is_admin_of",
        ),
    ),
    *tested_by(
        "stage5/access/tokens/test_links.py::test_a_link_logs_one_browser_in_until_its_token_is_revoked",
        (
            "token: a login link is for one session",
            f"{ACCESS}/tokens/scripts/use_link.lua",
            "link.session == session_id and 'SAME' or 'NOT_FOUND'",
            "'SAME'",
        ),
    ),
    *tested_by(
        "stage5/access/tokens/test_device_links.py::test_links_and_their_sessions_end_with_the_first_session",
        (
            "token: a second device's session ends with the first",
            f"{ACCESS}/tokens/store.py",
            "session.partition(DEVICE_MARK)[0]",
            "session",
        ),
    ),
    *tested_by(
        "stage5/access/attempts/test_token.py::test_it_ends_with_its_attempt_also_in_an_open_stream",
        (
            "token: that of an attempt ends with a cancel",
            f"{AUTOMATION}/descendants/token_store.py",
            " and not task.cancel_requested",
            "",
        ),
    ),
    *tested_by(
        "stage5/access/secrets/test_gate.py::test_a_label_in_a_lease_does_not_replace_the_name_of_the_agent",
        (
            "secret: a label can't replace the agent's name",
            f"{ACCESS}/secrets/gate.py",
            "labels | {AGENT_LABEL: agent}",
            "{AGENT_LABEL: agent} | labels",
        ),
    ),
    *tested_by(
        "stage5/access/trust/test_todays_job.py::test_a_retry_of_many_names_no_run",
        (
            "secret: only an automatic retry may be outdated",
            f"{ACCESS}/secrets/gate.py",
            "task.failures or task.lost",
            "task.attempt > 1",
        ),
    ),
    *tested_by(
        "stage5/access/login/test_people.py::test_userinfo_about_another_subject_is_ignored",
        (
            "login: user info must be about the same person",
            f"{ACCESS}/login/oidc/provider.py",
            'claims.get("sub") == subject',
            'claims.get("sub")',
        ),
    ),
    *tested_by(
        "stage5/console/test_security.py::test_a_post_from_another_site_is_refused",
        (
            "console: another port is another origin",
            "stage5_ops/console/security.py",
            "urlsplit(origin).netloc == request.host",
            'urlsplit(origin).hostname == request.host.partition(":")[0]',
        ),
    ),
    *tested_by(
        "stage5/automation/webhooks/test_signatures.py"
        "::test_the_published_signature_of_standard_webhooks_is_accepted_for_five_minutes",
        (
            "hook: a timestamp in the future is refused",
            f"{AUTOMATION}/webhooks/signatures.py",
            "apart = abs(",
            "apart = (",
        ),
    ),
    *tested_by(
        "stage5/automation/webhooks/test_senders.py::test_either_of_gitlabs_two_tokens_may_be_the_secret",
        (
            "hook: a second token needs TLS, too",
            f"{AUTOMATION}/webhooks/signatures.py",
            "why_incomplete(second) or ",
            "",
        ),
    ),
    *tested_by(
        "stage5/agents/gateway/test_leases.py::test_an_evicted_boot_cannot_renew_a_lease_that_still_exists",
        (
            "gateway: an evicted boot can't renew",
            f"{AGENTS}/presence/scripts/renew.lua",
            " or redis.call('ZSCORE', evicted, boot)",
            "",
        ),
    ),
    *tested_by(
        "stage5/agents/gateway/test_long_leases.py::test_no_request_ends_a_long_lease_earlier_than_the_agent_was_told",
        (
            "gateway: a renewal never shortens a lease",
            f"{AGENTS}/presence/scripts/renew.lua",
            "redis.call('PTTL', lease)",
            "0",
        ),
    ),
    *tested_by(
        "stage5/agents/gateway/test_attempts.py::test_an_attempt_cannot_read_output_that_is_withheld_from_it",
        (
            "gateway: withheld output stays withheld",
            "stage5_ops/history/artifacts/manager/needed_logs.py",
            "[request.need], needs.workflow, needs.input",
            '[request.need], needs.workflow, ""',
        ),
    ),
    *tested_by(
        "stage5/agents/enrollment/test_join.py"
        "::test_a_revoked_name_needs_its_own_token_and_the_end_of_its_lease_and_tasks",
        (
            "join: a name with tasks is not free",
            f"{AGENTS}/enrollment/scripts/join.lua",
            "lease, in_flight)",
            "lease)",
        ),
    ),
    *tested_by(
        "stage5/agents/ownership/test_loans.py::test_the_store_assigns_no_guest_to_an_old_agent",
        (
            "loan: only an agent that can isolate guests gets them",
            "stage5_ops/agents/ownership/scripts/machines.lua",
            " and string.find(',' .. (known or '') .. ',', ',guests,', 1, true)",
            "",
        ),
    ),
    *tested_by(
        "stage5/agents/ownership/test_owners.py::test_tasks_go_only_to_the_machines_of_their_project",
        (
            "loan: default needs one for a project's machine",
            f"{STORE}/hooks.lua",
            "(owners or task.project) and not",
            "task.project and not",
        ),
    ),
    *tested_by(
        "stage5/history/archive/moving/test_leaving.py::test_audit_entries_stay_until_their_batch_is_archived",
        (
            "archive: only archived audit entries are trimmed",
            "stage5_ops/history/archive/scripts/audit_archived.lua",
            "archived, 'COUNT', BATCH",
            "'+', 'COUNT', BATCH",
        ),
    ),
    *tested_by(
        "stage5/history/bundles/test_cleanup.py::test_an_apply_during_the_search_keeps_its_bundle",
        (
            "bundle: one that was just renewed stays",
            "stage5_ops/history/bundles/scripts/discard.lua",
            " and tonumber(last_use) <= unused_since_ms",
            "",
        ),
    ),
    *tested_by(
        "stage5/hosting/backup/test_hold.py::test_a_replaced_restore_cannot_mark_the_store_as_complete",
        (
            "backup: a replaced restore can't finish",
            "stage5_ops/hosting/backup/store/scripts/end_restore.lua",
            "redis.call('HGET', hold, 'restoring') ~= restore_id",
            "not redis.call('HGET', hold, 'restoring')",
        ),
    ),
    *tested_by(
        "stage5/hosting/backup/test_check.py::test_both_refuse_a_file_that_dts_did_not_write",
        ("backup: keys stay in their folder", "stage5_ops/hosting/backup/file.py", '{"", ".", ".."}', '{"", "."}'),
    ),
    *tested_by(
        "stage5/console/test_security.py::test_a_signature_is_valid_only_for_its_kind",
        ("console: a signature has one kind", "stage5_ops/console/sessions.py", 'f"{kind}:{text}"', "text"),
    ),
    *tested_by(
        "stage5/access/tokens/test_links.py::test_an_expired_token_gets_no_link",
        (
            "token: an expired one gets no link",
            f"{ACCESS}/tokens/operations.py",
            "token is None or token.expired(self._store.now())",
            "token is None",
        ),
    ),
    *tested_by(
        "stage5/system/projects/test_apply.py::test_a_job_of_another_project_is_neither_created_nor_changed",
        (
            "apply: no job of another project",
            f"{AUTOMATION}/apply/rights.py",
            "        if in_scope(project):",
            '        if in_scope(project) or step["kind"] == "job":',
        ),
    ),
    *tested_by(
        "stage5/hosting/backup/test_restore.py::test_a_target_with_data_is_refused_and_unchanged",
        (
            "backup: no restore into a store with data",
            "stage5_ops/hosting/backup/restoring.py",
            "elif found := next(self._target.names(), None):",
            "elif hold and (found := next(self._target.names(), None)):",
        ),
    ),
    *tested_by(
        "stage5/agents/users/test_policy.py::test_wrong_settings_are_refused",
        (
            "users: root is the default only if DTS_USERS lists it",
            f"{AGENTS}/users/policy.py",
            "if default.pw_uid == 0 and",
            "if not chosen and default.pw_uid == 0 and",
        ),
    ),
    *tested_by(
        "stage5/agents/users/test_policy.py::test_the_agent_refuses_a_user_that_it_does_not_list",
        (
            "users: a task gets root only if DTS_USERS lists it",
            f"{AGENTS}/users/task_users.py",
            "self._policy.listed:\n            # The scheduler",
            '(*self._policy.listed, "root"):\n            # The scheduler',
        ),
    ),
    *tested_by(
        "stage5/hosting/backup/test_hold.py::test_nothing_starts_until_the_resume",
        ("schedule: none fires on hold", f"{STORE}/fire.lua", "or stopped and 'SHUT'", ""),
    ),
    *tested_by(
        "stage5/automation/reruns/test_guards.py::test_an_operator_does_not_pay_again_with_an_old_check",
        (
            "rerun: an operator repeats no step of a protected job",
            f"{AUTOMATION}/reruns/from_step/plan.py",
            "self._check_not_repeated(self.old.name, self.old.tasks)",
            "pass",
        ),
    ),
    *tested_by(
        "stage5/automation/reruns/test_guards.py::test_an_operator_goes_on_from_a_failed_step_until_it_has_succeeded",
        (
            "rerun: a failed run is continued only once",
            f"{AUTOMATION}/reruns/from_step/plan.py",
            "in copies:",
            "in ():",
        ),
    ),
    *tested_by(
        "stage5/automation/reruns/test_guards.py::test_a_new_step_runs_with_old_results_only_if_the_run_is_unfinished",
        (
            "rerun: a renamed step is not repeated",
            f"{AUTOMATION}/reruns/from_step/plan.py",
            "if self.old.steps.keys().isdisjoint(self.runs):",
            "if False:",
        ),
    ),
    *tested_by(
        "stage5/automation/reruns/test_guards.py::test_the_waiver_of_an_operator_makes_the_run_untrusted",
        (
            "rerun: an operator's waiver is not trusted",
            f"{AUTOMATION}/reruns/from_step/plan.py",
            "trusted=False",
            "trusted=True",
        ),
    ),
    *tested_by(
        "stage5/automation/repairs/test_rights.py::test_the_repair_of_an_admin_gives_no_secret_to_a_replaced_revision",
        (
            "repair: no secret for an old revision",
            f"{REPAIRS}/starting.py",
            "admin=False",
            "admin=True",
        ),
        (
            "repair: the plan leaves such a run out",
            f"{REPAIRS}/methods.py",
            "admin=False",
            "admin=True",
        ),
    ),
    *tested_by(
        "stage5/automation/repairs/test_rights.py::test_a_repair_stops_when_its_token_is_revoked",
        ("repair: it stops with its token", f"{REPAIRS}/starter_access.py", " and is_same", ""),
    ),
    *tested_by(
        "stage5/automation/repairs/test_rights.py::test_a_repair_stops_when_an_admin_ends_the_login",
        ("repair: it stops with its login", f"{ACCESS}/login/scripts/end_sessions.lua", "is_logout ~= '1'", "false"),
    ),
    *tested_by(
        "stage5/automation/repairs/test_rights.py::test_a_repair_stops_when_a_new_login_has_a_lower_role",
        (
            "repair: it needs an operator",
            f"{REPAIRS}/starter_access.py",
            "Role.OPERATOR",
            "Role.VIEWER",
        ),
    ),
    *tested_by(
        "stage5/automation/test_http_secrets.py::test_a_free_host_with_a_secret_is_refused",
        (
            "http: a parameter that chooses who gets a secret is refused",
            f"{AUTOMATION}/jobs/mistakes.py",
            "yield from free_hosts(path, task, parameters)",
            "pass",
        ),
    ),
)

if __name__ == "__main__":
    guards_command(GUARDS)(prog_name="python -m tests.house.guards")
