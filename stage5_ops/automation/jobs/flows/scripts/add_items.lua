-- add_items: creates the next items of an open step with `forEach`, and releases those that a retry has parked.
-- The step's field `itemsMade` moves with the items, so a repeated or late call creates none.
-- The script numbers the items, so it builds their keys.
-- Returns {answer, how many items exist, 1 if some have not ended, else 0}, and the reason if a quota answers FULL
--         OK; FULL: there was no room for all; STALE_STATE: the step has changed; CONFLICT: another task has the next id;
--         OVER_BUDGET: the whole list does not fit into the budget of the outermost run
local Agents = require 'lib.agents'
local Approvals = require 'stage5_ops.automation.approvals.scripts.approvals'
local Budget = require 'stage5_ops.automation.jobs.flows.scripts.budget'
local Cancels = require 'stage5_ops.automation.descendants.scripts.cancels'
local GroupPlaces = require 'stage5_ops.automation.jobs.flows.scripts.group_places'
local Groups = require 'stage5_ops.automation.jobs.flows.scripts.groups'
local Needs = require 'lib.needs'
local NewTask = require 'lib.new_task'
local Queue = require 'lib.queue'
local Quotas = require 'stage5_ops.automation.projects.scripts.quotas'
local Shared = require 'shared'
local Steps = require 'stage5_ops.automation.jobs.flows.scripts.steps'
local Time = require 'lib.time'
local Workflows = require 'lib.workflows'

-- lib/new_task.lua names the first keys. The caller has read the step's createdAt, stepRound and itemsMade.
local step, step_id, seen_created_at, round, made = KEYS[13], ARGV[3], ARGV[4], ARGV[5], tonumber(ARGV[6])
local most_waiting, budget = tonumber(ARGV[7]), tonumber(ARGV[8])
local items, at = {}, 9
while ARGV[at] do
  local item = {}
  items[#items + 1], at = item, NewTask.parse_fields(item, at)
end

local created_at, cursor, cancelled, workflow, needs, approval_text, released, digest = hmget(step, 'createdAt',
  'itemsMade', 'cancelRequested', 'workflow', 'needs', 'approval', 'itemsRound', 'itemsDigest')
if created_at ~= seen_created_at or not Steps.step_is(step, 'open', round) or tonumber(cursor or 0) ~= made
  or items[1] and (cancelled or Agents.on_hold() or Cancels.cancel_comes(step_id)) then
  return { 'STALE_STATE', made, 1 }
elseif items[1] and not Budget.spend_budget(step_id, tonumber(hmget(step, 'itemCount')), budget) then
  return { 'OVER_BUDGET', made, 1 }
end
local approval = decoded(approval_text)
approval.scope = approval.scope == 'workflow' and 'workflow' or 'shards'

-- The approval of the step was given for its whole list.
local function pass_approval(id, task)
  redis.call('HDEL', task, 'unapproved')
  Approvals.note_approval(id, task, approval, 'approve', ',"withStep":' .. cjson.encode(step_id)
    .. (approval.work and ',"work":' .. cjson.encode(approval.work.parts) or ''))
end

local function release(id)
  local task = space .. 'task:' .. id
  if redis.call('HDEL', task, 'parked') == 1 then
    local own = decoded(hmget(task, 'approval'))
    -- If somebody else has retried the item, that person may have approved the step.
    if approval.state == 'approved' and not own.state and own.retriedBy == approval.retriedBy
      and own.role == approval.role then
      pass_approval(id, task)
    end
    Needs.wait_for_needs(task, id)
  end
end

local built_at = hmget(step, 'builtAt')
local function create_item(id, item)
  local task = space .. 'task:' .. id
  item.id, item.key, item.history, item.digest = id, task, task .. ':history', digest
  NewTask.create(item)
  Shared.backdate(task, id, item.job, created_at)
  if built_at then
    redis.call('HSET', task, 'builtAt', built_at)
  end
  -- Only for their results: the step has waited for these tasks.
  if needs then
    redis.call('HSET', task, 'needs', needs)
  end
  if approval.state == 'approved' then
    pass_approval(id, task)
  end
end

if released ~= round then
  redis.call('HSET', step, 'itemsRound', round)
  for _, id in ipairs(redis.call('ZRANGE', (Groups.group_keys(step_id)), 0, -1)) do
    release(id)
  end
elseif not items[1] and hmget(step, 'waiting') then
  -- Only a step that has waited needs a repair, and not one that is between two batches.
  GroupPlaces.repair_group(step_id, 0)
end

-- There is always room for one item. Otherwise, steps that fill the queue would wait for each other for ever.
local room, at_quota = Budget.room_for(step_id, most_waiting)
room = math.max(room, Groups.group_is_open(step_id) and 0 or 1)
local answer, names = 'OK', {}
while #names < #items and answer == 'OK' do
  local id = step_id .. '.' .. made
  if #names >= room then
    answer = 'FULL'
  elseif redis.call('EXISTS', space .. 'task:' .. id) == 1 then
    answer = 'CONFLICT'
  else
    create_item(id, items[#names + 1])
    names[#names + 1], made = string.sub(id, #workflow + 2), made + 1
  end
end
if names[1] then
  local key = space .. 'workflow:' .. workflow
  redis.call('HSET', key, 'steps', Workflows.step_names(key),
    'tasks', hmget(key, 'tasks') .. ' ' .. table.concat(names, ' '))
  redis.call('HSET', step, 'itemsMade', made, 'linked', 1)
  -- An end that another task-manager has decided meanwhile is refused.
  redis.call('HINCRBY', step, 'stepWakes', 1)
  redis.call('ZADD', NewTask.keys.delayed, Time.now + Queue.RECHECK_MS, step_id)
end
return { answer, made, Groups.group_is_open(step_id) and 1 or 0,
  answer == 'FULL' and at_quota and Quotas.quota_reason(at_quota, 1) or nil }
