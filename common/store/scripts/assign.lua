-- assign: the leading scheduler gives ready tasks to agents. PENDING -> SCHEDULED, attempt + 1.
-- Returns per task {answer, attempt}
--         OK           assigned
--         SAME         it is assigned to this boot already
--         FENCED       the epoch is old, or another boot has the lease
--         FULL         the limit of tasks in flight is reached
--         SHUT         the agent is drained, in quarantine or not for this task, or the system is on hold
--         STALE_STATE  the task is not ready any more, waits for a limit, or is held back
--         TERMINAL     the task has ended, or has just missed its start deadline
--         NOT_FOUND
local Agents = require 'lib.agents'
local Attempts = require 'lib.attempts'
local Deadlines = require 'lib.deadlines'
local Ending = require 'lib.ending'
local History = require 'lib.history'
local Hooks = require 'hooks'
local Leader = require 'lib.leader'
local Limits = require 'lib.limits'
local Parking = require 'lib.parking'
local Queue = require 'lib.queue'
local Status = require 'lib.status'
local Watches = require 'lib.watches'

local newest_epoch_key, pending, drained, quarantined, known_agents = unpack(KEYS, 8, 12)
local epoch = ARGV[3]
local FIELDS = { 'status', 'attempt', 'taskId', 'expiresAt', 'waiting', 'limits', 'watches', 'parkedIn',
  unpack(Hooks.fields.assign) }
local RATE_LIMIT_FIELD = Hooks.fields.paced
local count = (#ARGV - 3) / 6
local function request(n)
  -- `why` and `why_id` explain the choice of the agent. They are JSON or ''.
  local key, history, lease, in_flight = unpack(KEYS, 9 + 4 * n, 12 + 4 * n)
  local id, agent, boot, max_in_flight, why, why_id = unpack(ARGV, 6 * n - 2, 6 * n + 3)
  return Status.read(id, key, history, FIELDS), agent, lease, in_flight, boot, tonumber(max_in_flight), why, why_id
end

local is_stale_leader = Leader.reject_if_stale(newest_epoch_key, epoch)
local is_on_hold = Agents.on_hold()

-- Reads an agent's state once for all its tasks, because only this script changes it meanwhile.
local agents = {}
local function read_agent(name, lease, in_flight)
  if agents[name] then
    return agents[name]
  end
  local boot, unready = hmget(lease, 'boot', 'unready')
  agents[name] = {
    name = name,
    lease = lease,
    boot = boot,
    unready = unready,
    is_cordoned = is_on_hold or redis.call('SISMEMBER', drained, name) == 1 or Agents.quarantined(quarantined, name),
    task_count = redis.call('ZCARD', in_flight),
  }
  return agents[name]
end

-- Returns why the task can't go to this boot of the agent, or nil.
local function refusal_reason(task, agent, boot, max_in_flight)
  if task.status ~= 'PENDING' then
    -- The queue is only a hint. Wrong entries are removed, or they would be returned again and again.
    redis.call('ZREM', pending, task.id)
    local assigned_agent, assigned_boot = hmget(task.key, 'agent', 'boot')
    local is_same = task.status == 'SCHEDULED' and assigned_agent == agent.name and assigned_boot == boot
    return Status.final[task.status] and 'TERMINAL' or is_same and 'SAME' or 'STALE_STATE'
  elseif agent.boot ~= boot then
    return 'FENCED'
  elseif agent.is_cordoned then
    return 'SHUT'
  end
  return Hooks.refuse.assignment(task, agent) or agent.task_count >= max_in_flight and 'FULL'
end

-- Takes the task out of the queue, and takes the slots of its limits. Returns why it can't run now after all, or nil.
local function dequeue(task, agent)
  local is_rate_limited = task[RATE_LIMIT_FIELD]
  local score = (task.limits or is_rate_limited) and redis.call('ZSCORE', pending, task.id)
  if redis.call('ZREM', pending, task.id) == 0 then
    return 'STALE_STATE'
  elseif task.parkedIn then
    Parking.leave(task.key, task.id)
  end
  if not Hooks.pass_or_hold.assignment(task, agent) then
    return 'STALE_STATE'
  elseif task.expiresAt and Deadlines.too_late(hmget(task.key, 'startedAt'), task.expiresAt) then
    Ending.expire(task.id, task.key, task.history, 'PENDING', task.attempt, task.expiresAt)
    return 'TERMINAL'
  elseif is_rate_limited and not Hooks.pass_or_hold.paced_task(task, score) then
    return 'STALE_STATE'
  elseif task.limits and not Limits.take_slots(task.key, task.id, task.limits, score) then
    return 'STALE_STATE'
  elseif is_rate_limited then
    Hooks.moved.paced_task(task)
  end
end

local function assign(task, name, lease, in_flight, boot, max_in_flight, why, why_id)
  if is_stale_leader then
    return { 'FENCED', 0 }
  elseif not Attempts.last_attempt(task.id, task.taskId, task.attempt) then
    Queue.forget_id(pending, task.id)
    return { 'NOT_FOUND', 0 }
  end
  local agent = read_agent(name, lease, in_flight)
  local refused = refusal_reason(task, agent, boot, max_in_flight) or dequeue(task, agent)
  if refused then
    return { refused, tonumber(task.attempt) }
  end
  local attempt = Attempts.next_attempt(task.attempt)
  Status.move(task.id, task.key, 'PENDING', 'SCHEDULED', 'attempt', attempt, 'agent', name, 'boot', boot, 'epoch', epoch)
  agent.task_count = agent.task_count + Attempts.add_in_flight(in_flight, task.id)
  if task.watches then
    Watches.wake(task.id, task.key, task.watches)
  end
  -- Only the tasks of known agents are taken back if the agent is lost.
  agent.is_known = agent.is_known or redis.call('SADD', known_agents, name)
  if task.waiting then
    redis.call('HDEL', task.key, 'waiting', 'waitingIds')
  end
  local detail = History.agent_json(name, boot) .. ',"epoch":' .. (epoch ~= '' and epoch or '0')
    .. (why ~= '' and ',"why":' .. why or '') .. (why_id ~= '' and ',"whyId":' .. why_id or '')
  redis.call('RPUSH', task.history, History.entry('assign', 'PENDING', 'SCHEDULED', attempt, detail))
  return { 'OK', tonumber(attempt) }
end

local answers = {}
for n = 1, count do
  answers[n] = assign(request(n))
end
return answers
