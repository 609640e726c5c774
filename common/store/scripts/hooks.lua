-- The moments at which the core asks the features of stage 5, and which features answer, in their order.
-- The hooks `read`, `may_…`, `refuse` and `turn` are questions, and write nothing to Redis. All others may write.
-- A hook is named Hooks.MOMENT.SUBJECT. It tests a field or `Used` before it names a feature, so that other tasks don't
-- load that feature. All stages link the hooks, so even an agent of stage 1 respects an approval.
-- Each field costs time to read, so some hooks first look for the dot that the id of each step has.
local Allowed = require 'stage5_ops.automation.jobs.flows.scripts.allowed'
local ApprovalRules = require 'stage5_ops.automation.approvals.scripts.approval_rules'
local Approvals = require 'stage5_ops.automation.approvals.scripts.approvals'
local Archive = require 'stage5_ops.history.archive.scripts.archive'
local Archived = require 'stage5_ops.history.archive.scripts.archived'
local Beginnings = require 'stage5_ops.automation.jobs.flows.scripts.beginnings'
local Borders = require 'stage5_ops.automation.projects.scripts.borders'
local Budget = require 'stage5_ops.automation.jobs.flows.scripts.budget'
local Cancels = require 'stage5_ops.automation.descendants.scripts.cancels'
local Descendants = require 'stage5_ops.automation.descendants.scripts.descendants'
local Ending = require 'lib.ending'
local Ends = require 'stage5_ops.automation.jobs.flows.scripts.ends'
local Gates = require 'stage5_ops.automation.approvals.scripts.gates'
local GroupPlaces = require 'stage5_ops.automation.jobs.flows.scripts.group_places'
local Groups = require 'stage5_ops.automation.jobs.flows.scripts.groups'
local Guests = require 'stage5_ops.agents.ownership.scripts.guests'
local HandBack = require 'stage5_ops.base.store.scripts.hand_back'
local Handlers = require 'stage5_ops.automation.jobs.flows.scripts.handlers'
local Inputs = require 'stage5_ops.history.archive.scripts.inputs'
local Items = require 'stage5_ops.automation.jobs.flows.scripts.items'
local JobSchedules = require 'stage5_ops.automation.jobs.scripts.job_schedules'
local Joined = require 'stage5_ops.agents.enrollment.scripts.joined'
local Lanes = require 'stage5_ops.base.store.scripts.lanes'
local Machines = require 'stage5_ops.agents.ownership.scripts.machines'
local ManualWaits = require 'stage5_ops.automation.jobs.flows.scripts.manual_waits'
local MaxLost = require 'stage5_ops.agents.unreachable.scripts.max_lost'
local Needs = require 'lib.needs'
local NewFiles = require 'stage5_ops.history.bundles.scripts.new_files'
local NewerRuns = require 'stage5_ops.automation.jobs.scripts.newer_runs'
local Notifications = require 'stage5_ops.automation.notifications.scripts.notifications'
local OldRuns = require 'stage5_ops.automation.jobs.scripts.old_runs'
local PausedTimes = require 'stage5_ops.automation.pause_records.scripts.paused_times'
local ProjectIndexes = require 'stage5_ops.automation.projects.scripts.project_indexes'
local ProjectLists = require 'stage5_ops.automation.projects.scripts.project_lists'
local Queue = require 'lib.queue'
local Quotas = require 'stage5_ops.automation.projects.scripts.quotas'
local RateLines = require 'stage5_ops.automation.rates.scripts.rate_lines'
local Rates = require 'stage5_ops.automation.rates.scripts.rates'
local Repairs = require 'stage5_ops.automation.repairs.scripts.repairs'
local Resumed = require 'stage5_ops.history.artifacts.scripts.resumed'
local RetryPlans = require 'stage5_ops.automation.reruns.scripts.retry_plans'
local Rollbacks = require 'stage5_ops.automation.reruns.scripts.rollbacks'
local RunOrder = require 'stage5_ops.automation.jobs.scripts.run_order'
local Runs = require 'stage5_ops.automation.jobs.scripts.runs'
local Status = require 'lib.status'
local SetUps = require 'stage5_ops.automation.reruns.scripts.set_ups'
local Steps = require 'stage5_ops.automation.jobs.flows.scripts.steps'
local SubtaskWarnings = require 'stage5_ops.automation.descendants.scripts.subtask_warnings'
local Time = require 'lib.time'
local Timers = require 'stage5_ops.base.store.scripts.timers'
local Trust = require 'stage5_ops.base.store.scripts.trust'
local Turns = require 'stage5_ops.base.store.scripts.turns'
local UndoOrder = require 'stage5_ops.automation.jobs.flows.scripts.undo_order'
local Used = require 'stage5_ops.base.store.scripts.used'
local Values = require 'stage5_ops.history.artifacts.scripts.values'
local Wait = require 'stage5_ops.agents.unreachable.scripts.wait'
local Warnings = require 'stage5_ops.base.store.scripts.warnings'
local WorkChanges = require 'stage5_ops.automation.open_work.scripts.changes'
local WorkGate = require 'stage5_ops.automation.open_work.scripts.gate'
local WorkRuns = require 'stage5_ops.automation.open_work.scripts.work_runs'

---- fields: what a script reads for its hooks, along with its own fields of a task

Hooks.fields.due = { 'calendarRevision', 'trusted', 'digest', 'writtenBy' }
Hooks.fields.fire = { 'calendarRevision', 'askedBy' }
Hooks.fields.assign = { 'unapproved', 'job', 'unresolved', 'group', 'project', 'ancestry', 'rates', 'needs', 'subtask' }
Hooks.fields.cancel = { 'unresolved', 'ancestry' }
Hooks.fields.requeue = { 'maxLost', 'job', 'jobOrigin' }
Hooks.fields.retry = { 'approval', 'job', 'jobOrigin', 'followed', 'step', 'began', 'startedAt', 'late', 'submittedBy',
  'group', 'itemOf', 'files', 'failedStart', 'subtaskWarning', 'when', 'tracked', 'notBegun' }
Hooks.fields.start = { 'unapproved', 'job', 'project', 'onAgentLost', 'rates' }
Hooks.fields.ending = { 'notify', 'notifies', 'approval', 'group', 'itemsMade', 'followed', 'ancestry', 'behind',
  'inLineSince', 'rates', 'job', 'tracked' }
Hooks.fields.claim = { 'stage5', 'project' }
Hooks.fields.promote = { 'unapproved', 'unresolved', 'ancestry' }
Hooks.fields.judge = { 'unapproved', 'group', 'unresolved', 'itemOf', 'parked', 'reached', 'behind', 'undoesSince',
  'inLineSince', 'undoes' }
Hooks.fields.need = { 'stub', 'outputLeft', 'deleted' }
Hooks.fields.log = { 'outputLeft' }
Hooks.fields.purge = { 'job', 'ancestry' }
Hooks.fields.waiting = { 'unapproved', 'unresolved' } -- A task with one of them stays among the delayed tasks.
Hooks.fields.paced = 'rates' -- Only a task with it passes `pass_or_hold.paced_task` and `moved.paced_task`.
Hooks.fields.pauses_deadline = 'unapproved' -- `startWithin` does not count while a task has it.

---- read: what else is there to know about it?

-- Returns what else the leader needs to build its runs: the calendar's revision, '1' if it is trusted, who wrote it,
-- and the periods in which it or its job is paused.
function Hooks.read.schedule(schedule)
  local trusted = schedule.trusted and schedule.trusted == schedule.digest
  local paused = Used.has_pauses() and PausedTimes.periods_text(schedule) or ''
  return schedule.calendarRevision or '', trusted and '1' or '', schedule.writtenBy or '', paused
end

-- Returns whether a time that is due waits whatever the overlap policy. The repair of an earlier day must neither cost
-- today's run, nor be cancelled by it.
function Hooks.read.time_waits(schedule)
  return schedule.runs[1] and hmget(schedule.key, 'repairing') and Repairs.time_waits(schedule)
end

-- Returns the revision by which the caller must have decided about a schedule's times.
function Hooks.read.revision(schedule)
  return schedule.calendarRevision and schedule.revision .. '/' .. schedule.calendarRevision or schedule.revision
end

-- Returns the further indexes that can have this task, each mapped to the index of which it is a part; and their owner.
function Hooks.read.indexes(key)
  if not Used.has_project_indexes() then
    return {}
  end
  return ProjectLists.project_places(key), ProjectIndexes.indexed_under(key)
end

---- may_see: does something that exists count for new work?

-- `key` is the hash of a task or workflow.
function Hooks.may_see.work(new, key)
  return not ((Used.has_project_indexes() or new.submittedBy) and Borders.is_foreign(key, new))
end

function Hooks.may_see.judged_need(need)
  if not need.deleted and Used.has_archive() then
    Archived.note_need(need)
  end
  return not need.deleted
end

---- refuse: returns the script's answer if a feature refuses this, and otherwise a false value

function Hooks.refuse.new_task(task)
  if task.repair and Repairs.obstacle(task.repair) then
    return { 'FENCED', task.id }
  end
  return (task.job or Used.has_project_indexes()) and Runs.refuse_task(task)
end

function Hooks.refuse.new_workflow(workflow)
  if workflow.repair and Repairs.obstacle(workflow.repair) then
    return { 'FENCED', workflow.id }
  end
  return Runs.refuse_workflow(workflow)
end

function Hooks.refuse.schedule(new)
  return JobSchedules.refuse_schedule(new)
end

function Hooks.refuse.lease(reserved_names, details_at)
  return Joined.name_is_reserved(reserved_names, details_at)
end

-- The task stays in the queue.
function Hooks.refuse.assignment(task, agent)
  -- ONLY_SUBTASKS of common/domain/messages.py. The leader needs a second to notice it, and the agent starts what it gets.
  if agent.unready == 'it is stopping, and takes only subtasks' and not task.subtask then
    return 'SHUT'
  end
  local owners = Used.owners_of(agent.name)
  if (owners or task.project) and not Machines.machine_role(owners, agent.lease, task.project) then
    return 'SHUT'
  end
  return Used.has_project_indexes() and Quotas.at_max_running(task.project or 'default') and 'FULL'
end

---- reserve: sets something aside for work, and so writes. A refusal is returned as by `refuse`

-- The first check of a workflow. If it is a part of another run, it spends that run's budget, and the second value is
-- the room for its tasks.
function Hooks.reserve.inner_workflow(workflow, bounds)
  if workflow.parent then
    return Budget.room_for_child(workflow, bounds)
  end
end

-- The last check of a task, or of a workflow of `count` tasks. Unless it is refused, the caller must create it.
function Hooks.reserve.capacity(bounds, new, count)
  return not bounds.only_total and Used.has_project_indexes() and Quotas.refuse_over_quota(new, count)
    or new.piece and WorkGate.admit(new)
    or new.submittedBy and not new.fired_for and Descendants.admit_descendant(new, count, bounds)
end

-- Completes the plan of a retry, and then checks it. An accepted plan uses the room that a bulk retry has reserved.
function Hooks.reserve.retry(plan, first, call)
  if call.repair and Repairs.obstacle(call.repair) then
    return 'FENCED'
  end
  if plan.afresh then
    Rollbacks.drop_from_kept(plan)
  end
  Items.add_following_items(plan.followers, plan.afresh or {})
  local refusal = RetryPlans.refusal(plan, first, call) or not call.dry and WorkGate.admit_retry(plan, call)
  if call.round and not refusal then
    RetryPlans.use_reserved_room(first, #plan.ids + #plan.followers)
  end
  return refusal
end

-- All needed tasks have ended with these `causes`. Returns another task to wait for, or nil and the causes that count.
function Hooks.reserve.turn(task, causes)
  if task.undoes and task.undoes ~= '' then
    return UndoOrder.await_turn(task, causes)
  end
  return nil, causes
end

-- All needed tasks have ended. Requests their results from the archive, and returns a task whose result is not back yet.
function Hooks.reserve.archived_needs(task, needs)
  return Used.has_archive() and Archived.fetch_needs(task.id, needs, task.workflow)
end

-- Returns the score in the queue of a task that is ready since `at`. The first task of a project reserves a range of scores.
function Hooks.reserve.score(id, at)
  local may_have_lane = Used.has_project_indexes() or string.find(id, '.', 1, true) or Used.family_paths[id]
  return may_have_lane and Lanes.in_lane(id, at) or at
end

---- created: it has been stored

-- It is in the index `all`, but in no queue yet.
function Hooks.created.task(task, all)
  if task.job then
    Runs.on_create(task)
  end
  if task.job or task.fired_for then
    WorkRuns.on_create(task)
  end
  if task.repair then
    Repairs.on_create(task, 'task:' .. task.id)
  end
  if task.lateAfter then
    Runs.watch_lateness(task, 'task:' .. task.id)
  end
  if task.needs and not task.workflow then
    Trust.inherit_trust(task.key, task.needs)
  end
  if task.job then
    Runs.note_schedulers(task)
  end
  if task.job or task.fired_for then
    task.behind = RunOrder.enter(task)
  end
  if task.unapproved then
    ApprovalRules.note_people(task.key)
    ApprovalRules.inherit_role(task.key, task.workflow)
    Approvals.inherit_work(task.key, task.id)
  end
  if Used.has_project_indexes() then
    ProjectIndexes.index_by_project(task.key, task.id, Status.index.PENDING, Time.now_text)
    ProjectIndexes.index_by_project(task.key, task.id, all, Time.now_text)
  end
  if task.group then
    Groups.hold_member(task.key, task.id, task.group)
  end
end

-- Its tasks don't exist yet.
function Hooks.created.workflow(workflow)
  Runs.on_create_workflow(workflow)
  if workflow.job or workflow.fired_for or workflow.tracked then
    WorkRuns.on_create_workflow(workflow)
  end
  if workflow.repair then
    Repairs.on_create(workflow, 'workflow:' .. workflow.id)
  end
  if Used.has_project_indexes() then
    ProjectIndexes.index_by_project(workflow.key, workflow.id, workflow.index, Time.now_text)
  end
end

-- A task of a new workflow has joined its queue.
function Hooks.created.step(task, workflow)
  if workflow.submittedBy then
    Descendants.open_descendant(task.id, workflow.submittedBy)
  end
  if (workflow.job or workflow.tracked or task.undoes) and not task.job then
    WorkRuns.watch(task)
  end
  if workflow.follows then
    NewerRuns.warn_ahead(task)
  end
end

-- A person has asked a schedule for runs.
function Hooks.created.asked_times(stored)
  JobSchedules.note_asker(stored)
end

function Hooks.created.audit_entry(log, id, projects)
  if projects ~= '' then
    ProjectLists.index_audit_entry(log, id, projects)
  end
end

---- pass_or_hold: returns true if a task goes on. Otherwise a feature has made it wait elsewhere

-- The task would join the queue.
function Hooks.pass_or_hold.new_task(task)
  if task.itemOf and GroupPlaces.is_full_for(task) then
    GroupPlaces.wait_for_place(task.key, task.id)
  elseif task.group or task.behind then
    Needs.wait_for_needs(task.key, task.id, nil, task.workflow)
  elseif task.unresolved then
    Steps.wait_for_server(task.id)
  elseif task.unapproved then
    Approvals.wait_for_approval(task.id, task.key)
  else
    return true
  end
end

-- A time of a schedule is due. If it does not go on, the feature has stored its outcome.
function Hooks.pass_or_hold.due_time(schedule, time)
  return not Used.has_pauses() or PausedTimes.pass(schedule, time)
end

-- A delayed task is due.
function Hooks.pass_or_hold.due_task(task)
  Used.family_paths[task.id] = task.ancestry
  if task.status == 'PENDING' and task.waitsFor then
    return true -- Its needs come first.
  elseif task.status == 'PENDING' and task.unresolved then
    Steps.go_on(task.id, task.key)
    return false
  elseif task.unapproved then
    Approvals.await_approval(task.id, task.key)
    return false
  end
  return true
end

-- The needs of the task would be checked.
function Hooks.pass_or_hold.before_judging(task)
  if task.parked then
    Queue.check_later(task.id, 12 * Queue.RECHECK_MS)
  elseif task.itemOf then
    task.needs, task.when, task.undoes = '[]', 'success', nil -- Its step has judged them.
  end
  return not task.parked
end

-- `causes` says how its needs have ended. To skip the task, returns false and the causes.
function Hooks.pass_or_hold.needs_met(task, causes)
  if task.itemOf and hmget(space .. 'task:' .. task.itemOf, 'cancelRequested') then
    return false, { cancel = task.itemOf }
  elseif task.behind and RunOrder.must_wait(task, task.workflow) then
    return RunOrder.hold_back(task, task.workflow)
  end
  local is_handler = task.workflow and (task.reached or (task.when or 'success') ~= 'success')
  local needless = is_handler and Handlers.check(task, causes)
  if needless then
    return false, needless
  end
  -- A task keeps its slot in a group while it waits in the line of its own job.
  if task.group and (not task.inLineSince or hmget(task.key, 'held')) then
    local has_place, stop = GroupPlaces.take_group_place(task.key, task.id, task.group)
    if not has_place then
      return false, stop
    end
  end
  if task.inLineSince and RunOrder.must_wait(task, 'task:' .. task.id) then
    return RunOrder.hold_back(task, 'task:' .. task.id)
  end
  return true
end

-- The needs of the task are met, and it would join the queue.
function Hooks.pass_or_hold.after_judging(task)
  if Used.has_project_indexes() then
    Trust.follow_needs(task)
  end
  if task.unresolved then
    Steps.wait_for_server(task.id)
    return false
  elseif task.unapproved then -- An approval is requested only when the needs are met.
    Approvals.await_approval(task.id, task.key)
    return false
  end
  return true
end

-- The task would join the queue again.
function Hooks.pass_or_hold.retried_task(task)
  if task.unresolved then
    Steps.wait_for_server(task.id)
  elseif task.unapproved then
    Approvals.wait_for_approval(task.id, task.key)
  end
  return not (task.unresolved or task.unapproved)
end

-- The task has left the queue, and would go to an agent.
function Hooks.pass_or_hold.assignment(task, agent)
  local first_of_job = task.job and Used.uses_approvals() and not hmget(task.key, 'startedAt')
  if (task.unapproved or first_of_job) and ApprovalRules.keeps_waiting(task.id, task.unapproved) then
    return false
  elseif (task.ancestry or string.find(task.id, '.', 1, true)) and Cancels.keep_from_agents(task) then
    return false
  elseif task.group and Groups.lacks_group_place(task.key, task.id, task.group) then
    return false
  elseif task.unresolved then
    Steps.wait_for_server(task.id)
    return false
  end
  return not (task.needs and Inputs.hold_for_logs(task, agent.lease))
end

-- The same for a task with rates. It had this score in the queue.
function Hooks.pass_or_hold.paced_task(task, score)
  return RateLines.admit(task, score)
end

-- An agent of stage 1 has taken the task from the queue. If it does not pass, the caller delays it.
function Hooks.pass_or_hold.claim(task)
  if task.stage5 or task.project then
    Joined.leave_to_its_agents(task.key)
    return false
  end
  return not (Used.has_project_indexes() and Quotas.at_max_running('default'))
end

-- The attempt would start. If it does not pass, a feature has taken it back from the agent.
function Hooks.pass_or_hold.start(task, agent)
  local owners = Used.owners_of(agent.name)
  if (owners or task.project) and Machines.is_guest(owners, task.project)
    and not Machines.machine_role(owners, agent.lease, task.project) then
    Machines.take_back_from_lender(task.id, agent.in_flight)
    return false
  elseif task.job and Used.uses_approvals() and ApprovalRules.take_back_for_approval(task.id, agent.in_flight) then
    return false
  elseif task.rates and not Rates.count_start(task) then -- The last check, because it spends the rates.
    if HandBack.take_back(task.id, agent.in_flight, 'RATE_LIMITED') then
      RateLines.keep_turn(task)
    end
    return false
  end
  return true
end

---- turn: in which order do things come?

-- Returns the ids of up to `limit` schedules that are due.
function Hooks.turn.schedules(index, limit)
  return Turns.due_in_turns(index, Time.now, limit)
end

-- Returns the part of the queue that a score is in. Parts take turns, so their tasks are parked apart.
function Hooks.turn.lane(score)
  return string.format('%d', math.floor(score / Used.FIRST_LANE))
end

-- Returns the next ready tasks, or a false value if they are the first ones of the queue.
function Hooks.turn.ready_tasks(pending, limit)
  local has_lanes = Used.has_project_indexes() or redis.call('ZCOUNT', pending, Used.FIRST_LANE, '+inf') > 0
  return has_lanes and Turns.ready_by_lanes(pending, limit)
end

-- Returns after how many ms to check a waiting task again.
function Hooks.turn.check(id, usual)
  local may_have_lane = string.find(id, '.', 1, true) or Used.has_project_indexes() or Used.family_paths[id]
  return may_have_lane and Lanes.repair_after(id, usual) or usual
end

---- may_assign: may a ready task go to an agent?

function Hooks.may_assign.now(id)
  return not (Used.has_project_indexes() and Quotas.at_max_running(Quotas.project_of_task(id)))
end

---- may_start: may an assigned attempt, or a run of a schedule, start?

function Hooks.may_start.task(task)
  return not task.unapproved
end

-- If not, the schedule skips the time that is due.
function Hooks.may_start.overlapping_run(schedule)
  return not (schedule.runs[1] and JobSchedules.at_own_limit(schedule))
end

---- started: an attempt has been granted, perhaps for the second time

function Hooks.started.task(task, agent_name)
  if task.onAgentLost == 'wait' then
    Wait.extend(task.key, agent_name)
  end
  if task.job then
    NewerRuns.on_work(task.id, agent_name)
  end
end

-- May add to the hash that the agent gets. Returns how many bytes of the reply it takes.
function Hooks.started.grant(task, agent, hash)
  local owners = Used.owners_of(agent.name)
  if (owners or task.project) and Machines.is_guest(owners, task.project) then
    hash[#hash + 1], hash[#hash + 2] = 'guest', '1'
    Guests.start_as_guest(task, agent.name)
  end
  return string.find(task.id, '.', 1, true) and Values.size_with_values(hash) or 0
end

---- reported: an agent has sent something about its attempt

-- May change the result, before a retry is decided.
function Hooks.reported.result(task, result)
  if result.reason == 'SPAWN_ERROR' and hmget(task.key, 'workflow') then
    Beginnings.note_failed_start(task)
  elseif string.find(task.id, '.', 1, true) and hmget(task.key, 'job') then
    NewerRuns.on_work(task.id, task.agent)
  end
  if result.returned == 'uploaded' then
    Values.take_uploaded(task.id, result)
  end
  if result.uploads ~= '' then
    Values.expect_uploads(task)
  end
  if result.status == 'SUCCESS' and task.attempt ~= '1' then
    Resumed.check_artifacts(task, result)
  end
  if result.status == 'FAILED' then
    result.error = Trust.with_withheld(task.key, result.error)
    result.error = Used.has_project_indexes() and Guests.with_guest(task.key, result.error) or result.error
  elseif result.status == 'SUCCESS' and result.warnings ~= '' then
    Warnings.add_warnings(task.key, result.warnings)
  end
  if result.budget == 'none' or result.budget == 'lost' then
    MaxLost.count_result(task, result)
  end
end

-- The attempt has not succeeded, and the task would get the status `after`. Returns the one that it gets.
function Hooks.reported.failure(task, result, after)
  if after == 'FAILED' and (task.linked or task.cancelRequested) and Cancels.cancelled_in_family(task.key) then
    return 'CANCELLED'
  elseif after == 'FAILED' and result.budget == 'lost' then
    result.error = result.error .. MaxLost.advice(task.key, task.lost)
  elseif after == 'PENDING' and Warnings.was_interrupted(result) and not MaxLost.never_began(result) then
    Warnings.on_restart(task.key, task.agent)
  end
  return after
end

-- Returns more JSON members for the field `progressInfo`, whose `last` value is replaced.
function Hooks.reported.progress(update, last, attempt)
  return Resumed.members(update, last, attempt)
end

-- The agent has not kept a value of $TASK_PROGRESS.
function Hooks.reported.dropped_progress(key, warning)
  Warnings.add_warnings(key, warning)
end

-- Output has arrived, but not all output before it.
function Hooks.reported.lost_output(key)
  Warnings.add_warnings(key, '{"kind":"output-lost","message":"a part of its output was lost"}\n')
end

-- If the log of the attempt has left Redis, returns the function that appends to it.
function Hooks.reported.output(task, attempt)
  return task.outputLeft and Archived.log_has_moved(attempt, task.outputLeft) and Archived.append_later
end

---- try_release: features give up their hold on something, and so may write. Returns a false value if one keeps it

-- The attempt would be taken back from its agent. Returns a `detail` for the history, the task's own `most_lost`, and
-- `advice` for its error.
function Hooks.try_release.attempt(task, seen)
  local release = { detail = '', advice = '' }
  if task.status == 'RUNNING' and task.onAgentLost == 'wait' then
    release.detail = Wait.release_of(task, seen.lease, seen.reason)
  end
  if task.status == 'RUNNING' and (task.maxLost or task.job or task.jobOrigin) then
    release.most_lost = MaxLost.most_lost(task.key)
    release.advice = MaxLost.advice(task.key, (tonumber(task.lost) or 0) + 1)
  end
  return release.detail and release
end

-- New work has the requestId of a task that it may not see. Returns true if the requestId is free now.
function Hooks.try_release.request_id(task_key, request_key)
  return Borders.free_request(task_key, request_key)
end

-- If this returns true, the caller must delete the schedule.
function Hooks.try_release.schedule(schedule)
  return JobSchedules.release_schedule(schedule.key, schedule.id)
end

-- The task would be purged. It stays while it has open descendants; ended ones are removed from their index.
function Hooks.try_release.ended_task(task)
  return not (task.ancestry and Descendants.has_open_descendants(task.ancestry))
end

---- moved: something has another status or location

-- Its times count from `last` again.
function Hooks.moved.schedule(key, id, last)
  Timers.on_rewind(key, id, last)
end

function Hooks.moved.task(id, key, before, after)
  if Used.has_project_indexes() then
    ProjectIndexes.index_by_project(key, id, Status.index[after], Time.now_text, Status.index[before])
  end
  if Status.final[after] and Used.has_archive() then
    Archive.queue_for_archive(id, key)
  end
end

-- The task was taken back from its agent. `task` has the fields from before.
function Hooks.moved.back_to_queue(task)
  if task.status == 'RUNNING' then
    Warnings.on_restart(task.key, task.agent)
  end
end

-- It goes to an agent.
function Hooks.moved.paced_task(task)
  Rates.expect(task)
end

function Hooks.moved.from_agent(id)
  if Used.has_project_indexes() then
    Quotas.free_quota(id)
  end
end

function Hooks.moved.within_index(task, index, score)
  if Used.has_project_indexes() then
    ProjectIndexes.index_by_project(task.key, task.id, index, score)
  end
end

---- changed: something has changed, but not its status

-- Called before it is stored, even if it stays the `same`.
function Hooks.changed.schedule(new, old, same)
  JobSchedules.note_trust(new.key, old.digest, new.digest, new.admin)
  if not same then
    JobSchedules.on_write_schedule(new)
  end
end

-- A schedule's times are about to be handled. A feature may remove waiting ones, and store their outcomes.
function Hooks.changed.waiting_times(schedule)
  if Used.has_pauses() then
    PausedTimes.drop_waiting(schedule)
  end
end

-- A time of a schedule has come, and its overlap policy is applied next.
function Hooks.changed.due_time(schedule, how)
  if schedule.overlap == 'replace' then
    JobSchedules.count_replaced(schedule, how)
  end
end

-- Times of a schedule may have been fired, skipped or missed.
function Hooks.changed.outcomes(schedule, stored)
  if stored.askedBy then
    JobSchedules.forget_askers(schedule)
  end
  WorkChanges.note_times(schedule, stored)
  if schedule.missed > 0 then
    Notifications.notable({ schedule = schedule.id, count = schedule.missed })
  end
end

-- The clock went back from the time `from`. The owner of a lock has `lock_ms` to renew it.
function Hooks.changed.clock(from, lock_ms)
  Timers.reset_timers(from, lock_ms)
  RateLines.reset_times()
end

-- Returns whether a feature has corrected the end of this lease after the clock went back.
function Hooks.changed.clock_for_lease(lease, agent_name)
  return Timers.reset_joined_lease(lease, agent_name)
end

function Hooks.changed.ended_task(id, key)
  Archive.queue_for_archive(id, key)
end

---- ended: a task with the field `linked` has ended, or only its attempt

function Hooks.ended.task(task, after)
  if after == 'FAILED' and hmget(task.key, 'allowFailure') then
    Allowed.allow_failure(task.key, task.id)
  end
  if task.ancestry and Status.final[after] then
    Cancels.close_descendant(task)
    SubtaskWarnings.on_end(task, after)
  end
  if task.itemsMade then
    Items.skip_waiting_items(task.id, after, Ending.release_and_notify)
  end
  if Status.final[after] and (task.behind or task.inLineSince) then
    RunOrder.on_end(task)
  end
  if Status.final[after] and (task.job or task.tracked) then
    WorkRuns.on_end(task, after)
  end
  if Status.final[after] and (task.notify or task.notifies or task.approval or task.followed) then
    Ends.on_end(task.key, task.id, after, task.notify, task.notifies, task.approval, task.followed)
  end
end

-- Its slots of limits are free again.
function Hooks.ended.places(task, after)
  if task.rates then
    Rates.stop_expecting(task)
  end
  if task.group then
    Groups.leave_group(task.key, task.id, after, task.group, Ending.release_and_notify)
  end
end

---- cancelled: somebody cancels a task

-- The task has not ended. Returns the answer if a feature cancels it in its own way.
function Hooks.cancelled.task(task, call)
  if task.unresolved == 'open' and not task.cancelRequested then
    Items.cancel_items(task.id, call)
  end
  return task.unresolved == 'open' and Steps.cancel_step(task.id, task.key)
end

-- The caller has named this task, and would get this answer. Returns the one that it gets.
function Hooks.cancelled.named_task(task, answer, call)
  if task.ancestry and Descendants.cancel_descendants(task.ancestry) then
    call.family = task.ancestry
    return answer == 'TERMINAL' and 'REQUESTED' or answer
  end
  return answer
end

-- A call without tasks cancels the next batch of descendants.
function Hooks.cancelled.all(call)
  if call.family or call.count == 0 then
    Descendants.pass_cancels_on(call.cancel, call.family)
  end
end

---- may_retry: what else must run again, and may it?

-- Returns these ids and those that can only run again with them, or nothing to refuse.
function Hooks.may_retry.tasks(ids)
  return Items.with_items_and_steps(ids)
end

-- Returns the ids of tasks that depend on this one, although they don't need it.
function Hooks.may_retry.dependents(key)
  local status, group, waves = hmget(key, 'status', 'group', 'waves')
  return group and (status == 'FAILED' or waves) and RetryPlans.skipped_members(group) or {}
end

-- Returns the ids of the tasks of its workflow that wait for this one, although they don't need it.
function Hooks.may_retry.waiting_steps(id, workflow, plan)
  return workflow and UndoOrder.waiting_tasks(id, workflow, plan) or {}
end

-- The plan has reached a task with `when: failure`. May add followers.
function Hooks.may_retry.clean_up(id, workflow, plan)
  return Rollbacks.redo_undone(id, workflow, plan)
end

-- The plan has reached a step with `when: always`.
function Hooks.may_retry.tear_down(id, workflow, plan)
  if hmget(space .. 'task:' .. id, 'undoes') then
    SetUps.note_clean_up(id, workflow, plan)
  end
end

-- The plan has all followers of its tasks. May add more, and is then called again.
function Hooks.may_retry.set_ups(plan)
  if plan.tear_downs then
    SetUps.redo_needed(plan)
  end
end

-- Returns how many more tasks a bulk retry must reserve room for with this one, or a false value.
function Hooks.may_retry.count_inside(key, most)
  return hmget(key, 'child') and RetryPlans.count_in_child(key, most)
end

function Hooks.may_retry.in_bulk(id, count, reserved, workflow)
  return not Used.has_project_indexes() or Quotas.retry_fits_quota(id, count, reserved, workflow)
end

---- retried: a task becomes PENDING again

-- None of its tasks has changed yet.
function Hooks.retried.accepted_plan(plan, call)
  if call.repair then
    Repairs.on_start(call.repair)
  end
  if call.no_followers then
    Runs.leave_out_followers(call.named[1])
  end
  if Used.uses_approvals() then
    Gates.note_plan(plan)
  end
end

-- Stores under which conditions the task runs again. Returns members for its history entry.
function Hooks.retried.conditions(task, follows, call)
  local note
  if task.workflow or task.job then
    Runs.remember_failure(task)
  end
  if task.workflow then
    ManualWaits.on_retry(task.id, call.round)
  end
  if task.job or task.jobOrigin or task.followed or task.step then
    task.unapproved, note = Approvals.on_retry(task.key, task.workflow, task.approval, task.job, call.vouched,
      follows and not call.together, call.round)
  end
  if task.workflow and task.files then
    NewFiles.catch_up(task)
  end
  return note or ''
end

-- `task` has the fields from before. Returns whether it waits like a task with needs, even if it has none.
function Hooks.retried.task(task, call)
  if task.workflow then
    Beginnings.keep_beginning(task)
    UndoOrder.forget_states(task.workflow)
  end
  if task.workflow and task.needs and (task.when or 'success') ~= 'success' then
    Handlers.on_retry(task)
  end
  if task.workflow or task.late then
    Runs.follow_late_run(task.id, task.workflow)
  end
  if task.notBegun then
    redis.call('HDEL', task.key, 'notBegun')
  end
  if task.subtaskWarning then
    Warnings.add_warnings(task.key, task.subtaskWarning)
  end
  if task.submittedBy then
    Descendants.open_descendant(task.id, task.submittedBy)
  end
  if task.itemOf then
    Items.on_item_retry(task.key, task.itemOf)
    task.needs = nil -- Its step waits for them.
  end
  if task.group then
    RetryPlans.rejoin_group(task, call)
  end
  task.unresolved = task.workflow and Steps.resolve_again(task.key)
  if task.job or task.tracked then
    WorkRuns.on_retry(task)
  end
  if task.job and task.workflow then
    NewerRuns.warn_ahead(task)
  end
  task.behind = (task.job or task.tracked) and RunOrder.enter(task)
  return task.group or task.behind
end

-- `reopened` is the set of all tasks that the call has retried so far.
function Hooks.retried.plan(plan, reopened)
  for id in pairs(plan.afresh or {}) do
    Rollbacks.start_afresh(space .. 'task:' .. id)
  end
  if plan.clean_ups then
    Rollbacks.on_retried(plan, reopened)
  end
  if plan.kept[1] then
    Warnings.warn_of_stale_values(plan.kept, reopened)
  end
end

function Hooks.retried.all(call)
  for group, failed in pairs(call.groups or {}) do
    GroupPlaces.resume_group(group, failed)
  end
end

---- may_remove: may this be deleted?

-- With an archive, only the archiver removes tasks.
function Hooks.may_remove.by_purge()
  return not Used.has_archive()
end

---- removed: it is being deleted

-- The id has left the PENDING index, because there is no such task.
function Hooks.removed.id(id)
  ProjectIndexes.unindex_by_project(space .. 'task:' .. id, id, Status.index.PENDING)
end

-- The further arguments are the indexes that it leaves.
function Hooks.removed.task(task, ...)
  if task.job or task.workflow then
    OldRuns.on_remove(task.key, task.id, task.workflow, task.job)
  end
  if Used.has_project_indexes() then
    ProjectIndexes.unindex_by_project(task.key, task.id, ...)
  end
end

function Hooks.removed.workflow(id, key)
  OldRuns.on_remove_workflow(id)
  ProjectIndexes.unindex_by_project(key, id, space .. 'workflows:all')
end

-- The hash `owner` has noted a task of its newest deleted run. `is_first`: it has noted no other task of that run.
function Hooks.removed.last_run(owner, key, is_first)
  Warnings.remember_warnings(owner, key, is_first)
  ProjectLists.remember_project(owner, key)
end
