-- The moments at which the core asks the features of stage 5, and which features answer, in their order.
-- A hook is named Hooks.MOMENT.SUBJECT. It tests a field or `Used` before it names a feature, so that other tasks don't
-- load that feature. All stages link the hooks, so even an agent of stage 1 respects an approval.
-- Each field costs time to read, so some hooks first look for the dot that the id of each step has.
local Allowed = require 'stage5.allowed'
local ApprovalRules = require 'stage5.approval_rules'
local Approvals = require 'stage5.approvals'
local Archive = require 'stage5.archive'
local Archived = require 'stage5.archived'
local Beginnings = require 'stage5.beginnings'
local Cancels = require 'stage5.cancels'
local Descendants = require 'stage5.descendants'
local Ending = require 'lib.ending'
local Ends = require 'stage5.ends'
local GroupPlaces = require 'stage5.group_places'
local Groups = require 'stage5.groups'
local Items = require 'stage5.items'
local Joined = require 'stage5.joined'
local Lanes = require 'stage5.lanes'
local Machines = require 'stage5.machines'
local MaxLost = require 'stage5.max_lost'
local OldRuns = require 'stage5.old_runs'
local ProjectIndexes = require 'stage5.project_indexes'
local ProjectLists = require 'stage5.project_lists'
local Queue = require 'lib.queue'
local Quotas = require 'stage5.quotas'
local Status = require 'lib.status'
local Steps = require 'stage5.steps'
local Time = require 'lib.time'
local Timers = require 'stage5.timers'
local Trust = require 'stage5.trust'
local Turns = require 'stage5.turns'
local Used = require 'stage5.used'
local Values = require 'stage5.values'
local Wait = require 'stage5.wait'
local Warnings = require 'stage5.warnings'

---- fields: what a script reads for its hooks, along with its own fields of a task

Hooks.fields.assign = { 'unapproved', 'job', 'unresolved', 'group', 'project', 'ancestry' }
Hooks.fields.start = { 'unapproved', 'job', 'project', 'onAgentLost' }
Hooks.fields.settle = { 'notify', 'notifies', 'approval', 'group', 'itemsMade', 'followed', 'ancestry' }
Hooks.fields.claim = { 'stage5', 'project' }
Hooks.fields.promote = { 'unapproved', 'unresolved', 'ancestry' }
Hooks.fields.judge = { 'unapproved', 'group', 'unresolved', 'itemOf', 'parked', 'reached' }
Hooks.fields.need = { 'stub', 'outputLeft', 'deleted' }
Hooks.fields.log = { 'outputLeft' }
Hooks.fields.purge = { 'job', 'ancestry' }
Hooks.fields.waiting = { 'unapproved', 'unresolved' } -- A task with one of them stays among the delayed tasks.
Hooks.fields.pauses_deadline = 'unapproved' -- `startWithin` does not count while a task has it.

---- may_see: does something that exists count for new work?

function Hooks.may_see.judged_need(need)
  if not need.deleted and Used.has_archive() then
    Archived.note_need(need)
  end
  return not need.deleted
end

---- may_create: may this be stored?

function Hooks.may_create.lease(reserved_names, details_at)
  return not Joined.name_is_reserved(reserved_names, details_at)
end

---- created: it has been stored

function Hooks.created.audit_entry(log, id, projects)
  if projects ~= '' then
    ProjectLists.index_audit_entry(log, id, projects)
  end
end

---- may_queue: may a task that waits for nothing else join the queue?

-- A delayed task is due. A feature that says no, here or below, lets the task wait elsewhere.
function Hooks.may_queue.due(task)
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

function Hooks.may_queue.before_judging(task)
  if task.parked then
    Queue.check_later(task.id, 12 * Queue.LOOK_AGAIN)
  elseif task.itemOf then
    task.needs, task.when = '[]', 'success' -- Its step has judged them.
  end
  return not task.parked
end

-- All needed tasks have ended. Returns one whose result an agent could not read yet.
function Hooks.may_queue.missing_need(task, needs)
  return Used.has_archive() and Archived.fetch_needs(task.id, needs, task.workflow)
end

-- To skip the task, returns false and the causes.
function Hooks.may_queue.needs_met(task)
  if task.itemOf and fields(space .. 'task:' .. task.itemOf, 'cancelRequested') then
    return false, { cancel = task.itemOf }
  elseif task.workflow and task.reached and not Beginnings.ever_began(space .. 'task:' .. task.reached) then
    return false, { ok = task.reached, why = '%s never began' }
  elseif task.group then
    return GroupPlaces.take_group_place(task.key, task.id, task.group)
  end
  return true
end

function Hooks.may_queue.after_judging(task)
  if task.unresolved then
    Steps.wait_for_server(task.id)
    return false
  elseif task.unapproved then -- An approval is requested only when the needs are met.
    Approvals.await_approval(task.id, task.key)
    return false
  end
  return true
end

---- turn: in which order do things come?

-- Returns the score in the queue of a task whose turn is `at`.
function Hooks.turn.task(id, at)
  local may_have_lane = Used.has_project_indexes() or string.find(id, '.', 1, true) or Used.family_paths[id]
  return may_have_lane and Lanes.in_lane(id, at) or at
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

-- Returns the answer if not. The task stays in the queue.
function Hooks.may_assign.to_agent(task, agent)
  local owners = Used.owners_of(agent.name)
  if (owners or task.project) and not Machines.machine_role(owners, agent.lease, task.project) then
    return 'SHUT'
  end
  return Used.has_project_indexes() and Quotas.at_max_running(task.project or 'default') and 'FULL'
end

-- The task has left the queue. A feature that says no lets it wait elsewhere.
function Hooks.may_assign.task(task)
  local first_of_job = task.job and Used.uses_approvals() and not fields(task.key, 'startedAt')
  if (task.unapproved or first_of_job) and ApprovalRules.keeps_waiting(task.id, task.unapproved) then
    return false
  elseif (task.ancestry or string.find(task.id, '.', 1, true)) and Cancels.leave_to_cancel(task.id, task.ancestry) then
    return false
  elseif task.group and Groups.lacks_group_place(task.key, task.id, task.group) then
    return false
  elseif task.unresolved then
    Steps.wait_for_server(task.id)
    return false
  end
  return true
end

-- An agent of stage 1 has taken the task from the queue. After a no, the task is delayed.
function Hooks.may_assign.by_claim(task)
  if task.stage5 or task.project then
    Joined.leave_to_its_agents(task.key)
    return false
  end
  return not (Used.has_project_indexes() and Quotas.at_max_running('default'))
end

---- may_start: may an assigned attempt start?

function Hooks.may_start.task(task)
  return not task.unapproved
end

-- A feature that says no takes the task back from the agent.
function Hooks.may_start.on_agent(task, agent)
  local owners = Used.owners_of(agent.name)
  if (owners or task.project) and Machines.is_guest(owners, task.project)
    and not Machines.machine_role(owners, agent.lease, task.project) then
    Machines.take_back_from_lender(task.id, agent.held)
    return false
  end
  return not (task.job and Used.uses_approvals() and ApprovalRules.take_back_for_approval(task.id, agent.held))
end

---- started: an attempt has been granted, perhaps for the second time

function Hooks.started.task(task, agent_name)
  if task.onAgentLost == 'wait' then
    Wait.extend(task.key, agent_name)
  end
end

-- May add to the hash that the agent gets. Returns how many bytes of the answer's room it takes.
function Hooks.started.grant(task, agent, hash)
  local owners = Used.owners_of(agent.name)
  if (owners or task.project) and Machines.is_guest(owners, task.project) then
    hash[#hash + 1], hash[#hash + 2] = 'guest', '1'
  end
  return string.find(task.id, '.', 1, true) and Values.size_with_values(hash) or 0
end

---- reported: an agent has sent something about its attempt

-- May change the result, before a retry is decided.
function Hooks.reported.result(task, result)
  if result.returned == 'uploaded' then
    Values.take_uploaded(task.id, result)
  end
  if result.uploads ~= '' then
    Values.expect_uploads(task)
  end
  if result.status == 'FAILED' then
    result.error = Trust.with_withheld(task.key, result.error)
  elseif result.status == 'SUCCESS' and result.warnings ~= '' then
    Warnings.add_warnings(task.key, result.warnings)
  end
  if result.budget == 'none' or result.budget == 'lost' then
    result.most_lost = MaxLost.max_lost(task.key)
    result.budget = result.most_lost and 'lost' or result.budget
  end
end

-- The attempt has not succeeded, and the task would get the status `after`. Returns the one that it gets.
function Hooks.reported.failure(task, result, after)
  if after == 'FAILED' and (task.linked or task.cancelRequested) and Cancels.cancelled_in_family(task.key) then
    return 'CANCELLED'
  elseif after == 'FAILED' and result.budget == 'lost' then
    result.error = MaxLost.with_max_lost(task.key, result.error, task.lost)
  elseif after == 'PENDING' and Warnings.was_interrupted(result) then
    Warnings.on_restart(task.key, task.agent)
  end
  return after
end

-- If the log of the attempt has left Redis, returns the function that appends to it.
function Hooks.reported.output(task, attempt)
  return task.outputLeft and Archived.log_has_moved(attempt, task.outputLeft) and Archived.append_later
end

---- may_requeue: may an attempt be taken back from its agent?

---- moved: something has another status or place

function Hooks.moved.task(id, key, before, after)
  if Used.has_project_indexes() then
    ProjectIndexes.index_by_project(key, id, Status.index[after], Time.now_text, Status.index[before])
  end
  if Status.final[after] and Used.has_archive() then
    Archive.queue_for_archive(id, key)
  end
end

-- Returns the further indexes that can have this task, each mapped to the index of which it is a part; and their owner.
function Hooks.moved.indexes(key)
  if not Used.has_project_indexes() then
    return {}
  end
  return ProjectLists.project_places(key), ProjectIndexes.indexed_under(key)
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

-- The clock went back from the time `from`. The owner of a lock has `lock_ms` to renew it.
function Hooks.changed.clock(from, lock_ms)
  Timers.reset_timers(from, lock_ms)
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
  if task.ancestry and Status.final[after] then
    Cancels.close_descendant(task)
  end
  if after == 'FAILED' and fields(task.key, 'allowFailure') then
    Allowed.allow_failure(task.key, task.id)
  end
  if task.itemsMade then
    Items.skip_waiting_items(task.id, after, Ending.settle)
  end
  if Status.final[after] and (task.notify or task.notifies or task.approval or task.followed) then
    Ends.on_end(task.key, task.id, after, task.notify, task.notifies, task.approval, task.followed)
  end
end

-- Its places under limits are free again.
function Hooks.ended.places(task, after)
  if task.group then
    Groups.leave_group(task.key, task.id, after, task.group, Ending.settle)
  end
end

---- cancelled: somebody cancels a task

---- may_retry: what else must run again, and may it?

---- retried: a task is PENDING again

---- may_remove: may this be deleted?

-- With an archive, only the archiver removes tasks.
function Hooks.may_remove.by_purge()
  return not Used.has_archive()
end

function Hooks.may_remove.task(task)
  return not (task.ancestry and Descendants.has_open_descendants(task.ancestry))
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
