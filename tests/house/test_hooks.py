"""Hooks name their objects by strings. mypy reads this file, and so compares each object with its `Hook`."""

from pkgutil import resolve_name

import pytest

from common.features import store_hooks
from common.features.admission import admit
from common.features.audit import store as audit
from common.features.operations.declarations import operations_of
from common.features.schedules import stage5 as schedules
from common.features.workflows import stage5 as workflows
from common.process.plugins import Hook
from common.service import stage5
from common.startup import store_format
from dts_tools.cli import pause_notes
from dts_tools.cli.connection import IN_PROCESS_HTTP
from dts_tools.course import sandboxed
from dts_tools.doctor.history import archived
from stage4_api.api.in_process import InProcessHttp
from stage4_api.api.security import access
from stage5_ops.access.login.access import create_logins
from stage5_ops.access.tokens.access import TokenCache
from stage5_ops.agents.sandbox.tools import ToolSandbox
from stage5_ops.agents.unreachable.store import unreachable_agents
from stage5_ops.automation.admission import Admission
from stage5_ops.automation.calendars.operations import StoreCalendars
from stage5_ops.automation.calendars.working_days import expiring_calendars, read_calendar
from stage5_ops.automation.jobs.cli.left_out import offer_left_out
from stage5_ops.automation.jobs.flows.operations import LeftOutMachines
from stage5_ops.automation.jobs.health import READ_HEALTH
from stage5_ops.automation.jobs.operations import StoreJobs
from stage5_ops.automation.jobs.resolver import Resolver
from stage5_ops.automation.notifications.failing.health import read_health
from stage5_ops.automation.open_work.run_store import renew_for_retry
from stage5_ops.automation.open_work.starts import with_scheduled_piece
from stage5_ops.automation.pause_records.terminal import mark_paused
from stage5_ops.automation.pause_records.texts import lost_pause_warnings
from stage5_ops.automation.pauses.decision import decide_with_pauses
from stage5_ops.automation.pauses.schedules import SchedulePauses
from stage5_ops.automation.pauses.warnings import schedule_warnings
from stage5_ops.automation.repairs.backfills.schedules import backfill_schedule
from stage5_ops.automation.reruns.operations import StoreRetries
from stage5_ops.automation.reruns.retries import retry_tasks
from stage5_ops.automation.reruns.run_now import check_run_now
from stage5_ops.automation.untrusted_work import refuse_if_no_agent_accepts, sandbox_warnings_by_id
from stage5_ops.history.archive.command_store import command_store
from stage5_ops.history.archive.history_records import open_records
from stage5_ops.migrations.first_start import migrate_at_start
from stage5_ops.system.confinement.access import Rules
from stage5_ops.system.confinement.audit import page_of_projects, with_projects
from stage5_ops.system.problems.finding.holders import has_fitting_agent, slot_holders
from stage5_ops.system.problems.project_view import project_overview
from stage5_ops.system.problems.store import stuck_ids
from stage5_ops.system.projects.operations import StoreProjects
from tests.support.hooks import hook_targets

pytestmark = pytest.mark.long


def _loaded[T](hook: Hook[T], expected: T) -> object:
    assert hook.target is expected
    return expected


def test_each_hook_loads_an_object_of_its_type() -> None:
    checked = {
        _loaded(admit._STAGE_5, Admission),
        _loaded(admit._REFUSE_IF_NO_AGENT_ACCEPTS, refuse_if_no_agent_accepts),
        _loaded(schedules.SANDBOX_WARNINGS, sandbox_warnings_by_id),
        _loaded(workflows.ADMISSION, Admission),
        _loaded(workflows.JOBS, Resolver),
        _loaded(schedules.JOBS, Resolver),
        _loaded(schedules._READ_CALENDAR, read_calendar),
        _loaded(stage5.EXPIRING_CALENDARS, expiring_calendars),
        _loaded(stage5.UNREACHABLE_AGENTS, unreachable_agents),
        _loaded(stage5.HAS_AGENT, has_fitting_agent),
        _loaded(stage5.SLOT_HOLDERS, slot_holders),
        _loaded(stage5.PROJECT_OVERVIEW, project_overview),
        _loaded(schedules.STUCK_IDS, stuck_ids),
        _loaded(schedules.BACKFILL, backfill_schedule),
        _loaded(schedules.DECIDE_WITH_PAUSES, decide_with_pauses),
        _loaded(schedules.PAUSE_WARNINGS, schedule_warnings),
        _loaded(schedules.PAUSES, SchedulePauses),
        _loaded(pause_notes.OFFER_LEFT_OUT, offer_left_out),
        _loaded(pause_notes._MARK_PAUSED, mark_paused),
        _loaded(pause_notes._LOST_PAUSES, lost_pause_warnings),
        _loaded(stage5.RETRY_TASKS, retry_tasks),
        _loaded(schedules.CHECK_RUN_NOW, check_run_now),
        _loaded(schedules.WITH_PIECE, with_scheduled_piece),
        _loaded(store_hooks._RENEW_PIECES, renew_for_retry),
        _loaded(store_format.MIGRATE, migrate_at_start),
        _loaded(IN_PROCESS_HTTP, InProcessHttp),
        _loaded(stage5.COMMAND_STORE, command_store),
        _loaded(access._STORED_TOKENS, TokenCache),
        _loaded(audit._WITH_PROJECTS, with_projects),
        _loaded(stage5.AUDIT_PAGE, page_of_projects),
        _loaded(access._LOGINS, create_logins),
        _loaded(access._RUNNER_RULES, Rules),
        _loaded(archived._OPEN_RECORDS, open_records),
        _loaded(sandboxed._SANDBOX, ToolSandbox),
    }
    assert checked == set(map(resolve_name, hook_targets()))


def test_the_hook_inside_stage_5_loads_an_object_of_its_type() -> None:
    _loaded(READ_HEALTH, read_health)


class _Plugins(
    StoreProjects,
    LeftOutMachines,
    StoreJobs,
    StoreCalendars,
    StoreRetries,
    stage5.Stage5Operations,
    schedules.CalendarOperations,
):
    """mypy compares the methods of these groups with those of the protocol."""


def test_plug_ins_have_the_operations_that_earlier_stages_call() -> None:
    called = {
        name
        for name in (*vars(stage5.Stage5Operations), *vars(schedules.CalendarOperations))
        if not name.startswith("_")
    }
    assert called <= operations_of(_Plugins).keys()
