-- add_items: creates the next items of an open step with `forEach`, and releases those that a retry has parked.
-- The step's field `itemsMade` moves with the items, so a repeated or late call creates none.
-- KEYS    8-12 as in create_task.lua  13 the step's hash
--         The script numbers the items, so it builds their keys.
-- ARGV    3 the step's id  4-6 its createdAt, stepRound and itemsMade, as the caller read them  7 the most tasks that may wait
--         8 the budget of a run, then per item: number of fields, field, value, ...
-- Returns {answer, how many items exist, 1 if some have not ended, else 0}, and the reason if a quota answers FULL
--         OK; FULL: there was no room for all; STALE_STATE: the step has changed; CONFLICT: another task has the next id;
--         OVER_BUDGET: the whole list does not fit into the budget of the outermost run
local Agents = require 'lib.agents'
local Approvals = require 'stage5.approvals'
local Budget = require 'stage5.budget'
local Cancels = require 'stage5.cancels'
local GroupPlaces = require 'stage5.group_places'
local Groups = require 'stage5.groups'
local Needs = require 'lib.needs'
local NewTask = require 'lib.new_task'
local Queue = require 'lib.queue'
local Quotas = require 'stage5.quotas'
local Shared = require 'shared'
local Steps = require 'stage5.steps'
local Time = require 'lib.time'
local Workflows = require 'lib.workflows'

local step, step_id, made = KEYS[13], ARGV[3], tonumber(ARGV[6])
local created_at, cursor, cancelled, workflow, needs, approval_text, released, digest = fields(step, 'createdAt',
  'itemsMade', 'cancelRequested', 'workflow', 'needs', 'approval', 'itemsRound', 'itemsDigest')
if created_at ~= ARGV[4] or not Steps.step_is(step, 'open', ARGV[5]) or tonumber(cursor or 0) ~= made
  or ARGV[9] and (cancelled or Agents.on_hold() or Cancels.cancel_comes(step_id)) then
  return { 'STALE_STATE', made, 1 }
elseif ARGV[9] and not Budget.spend_budget(step_id, tonumber(fields(step, 'itemCount')), tonumber(ARGV[8])) then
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
    local own = decoded(fields(task, 'approval'))
    -- If somebody else has retried the item, that person may have approved the step.
    if approval.state == 'approved' and not own.state and own.retriedBy == approval.retriedBy and own.role == approval.role then
      pass_approval(id, task)
    end
    Needs.wait_for_needs(KEYS[11], task, id)
  end
end

local function create_item(id, from, to)
  local task = space .. 'task:' .. id
  NewTask.create(task, task .. ':history', id, digest, '', from, to)
  Shared.backdate(task, id, ARGV[from] == 'job' and ARGV[from + 1], created_at)
  -- Only for their results: the step has waited for these tasks.
  if needs then
    redis.call('HSET', task, 'needs', needs)
  end
  if approval.state == 'approved' then
    pass_approval(id, task)
  end
end

if released ~= ARGV[5] then
  redis.call('HSET', step, 'itemsRound', ARGV[5])
  for _, id in ipairs(redis.call('ZRANGE', (Groups.group_keys(step_id)), 0, -1)) do
    release(id)
  end
elseif not ARGV[9] and fields(step, 'waiting') then
  -- Only a step that has waited needs a repair, and not one that is between two batches.
  GroupPlaces.repair_group(step_id, 0)
end

-- There is always room for one item. Otherwise, steps that fill the queue would wait for each other for ever.
local room, at_quota = Budget.room_for(step_id, tonumber(ARGV[7]))
room = math.max(room, Groups.group_is_open(step_id) and 0 or 1)
local answer, names, at = 'OK', {}, 9
while ARGV[at] and answer == 'OK' do
  local id, last = step_id .. '.' .. made, at + tonumber(ARGV[at])
  if #names >= room then
    answer = 'FULL'
  elseif redis.call('EXISTS', space .. 'task:' .. id) == 1 then
    answer = 'CONFLICT'
  else
    create_item(id, at + 1, last)
    names[#names + 1], made, at = string.sub(id, #workflow + 2), made + 1, last + 1
  end
end
if names[1] then
  local key = space .. 'workflow:' .. workflow
  redis.call('HSET', key, 'steps', Workflows.step_names(key), 'tasks', fields(key, 'tasks') .. ' ' .. table.concat(names, ' '))
  redis.call('HSET', step, 'itemsMade', made, 'linked', 1)
  -- An end that another task-manager has decided meanwhile is refused.
  redis.call('HINCRBY', step, 'stepWakes', 1)
  redis.call('ZADD', KEYS[11], Time.now + Queue.LOOK_AGAIN, step_id)
end
return { answer, made, Groups.group_is_open(step_id) and 1 or 0, answer == 'FULL' and at_quota and Quotas.quota_reason(at_quota, 1) or nil }
