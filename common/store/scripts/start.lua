-- start: the start gate. An agent runs a task only after this returns OK, and runs the content returned here.
-- SCHEDULED, DISPATCHED -> RUNNING.
-- Returns per task {answer, hash as a flat list}; the hash only with OK and SAME
--         OK             the agent may run it
--         SAME           it was granted to this boot before
--         FENCED         another boot has the lease or the task
--         STALE_ATTEMPT  the task has another attempt by now
--         STALE_STATE    it is not assigned any more, or is held back
--         TERMINAL       it has ended, or has just missed its start deadline
--         FULL           it does not fit into this reply, so ask again
--         NOT_FOUND
local Agents = require 'lib.agents'
local Attempts = require 'lib.attempts'
local Deadlines = require 'lib.deadlines'
local Ending = require 'lib.ending'
local History = require 'lib.history'
local Hooks = require 'hooks'
local Status = require 'lib.status'
local Time = require 'lib.time'
local Watches = require 'lib.watches'

-- `reply_bytes_left` limits the bytes of large values; without it, the reply has no hashes.
local agent = { lease = KEYS[8], in_flight = KEYS[9], name = ARGV[3], boot = ARGV[4] }
local reply_bytes_left = tonumber(ARGV[5])
local FIELDS = { 'status', 'attempt', 'agent', 'boot', 'expiresAt', 'watches', unpack(Hooks.fields.start) }
local count = (#ARGV - 5) / 2
local function request(n)
  local key, history, id, attempt = KEYS[8 + 2 * n], KEYS[9 + 2 * n], ARGV[4 + 2 * n], ARGV[5 + 2 * n]
  return Status.read(id, key, history, FIELDS), attempt
end

local has_lease = redis.call('HGET', agent.lease, 'boot') == agent.boot
local is_on_hold = Agents.on_hold()

local function start(task, attempt)
  if not task.status then
    return 'NOT_FOUND'
  elseif Status.final[task.status] then
    return 'TERMINAL'
  elseif task.attempt ~= attempt then
    return 'STALE_ATTEMPT'
  elseif task.agent ~= agent.name or task.boot ~= agent.boot or not has_lease then
    return 'FENCED'
  elseif reply_bytes_left and reply_bytes_left <= 0 then
    return 'FULL'
  elseif task.status == 'RUNNING' then
    return 'SAME'
  elseif is_on_hold or not Status.startable[task.status] or not Hooks.may_start.task(task) then
    return 'STALE_STATE'
  elseif task.expiresAt and Deadlines.too_late(hmget(task.key, 'startedAt'), task.expiresAt) then
    Attempts.remove_in_flight(agent.in_flight, task.id)
    Ending.expire(task.id, task.key, task.history, task.status, attempt, task.expiresAt)
    return 'TERMINAL'
  elseif not Hooks.pass_or_hold.start(task, agent) then
    return 'STALE_STATE'
  end
  if attempt ~= '1' then
    Attempts.forget_result(task.key)
  end
  Status.move(task.id, task.key, task.status, 'RUNNING', 'startedAt', Time.stamp)
  History.record_start(task.history, task.status, attempt, agent.name, agent.boot)
  if task.watches then
    Watches.wake(task.id, task.key, task.watches)
  end
  return 'OK'
end

local answers = {}
local any_started = false
for n = 1, count do
  local task, attempt = request(n)
  local answer = start(task, attempt)
  local hash = nil
  if answer == 'OK' or answer == 'SAME' then
    Hooks.started.task(task, agent.name)
    hash = reply_bytes_left and redis.call('HGETALL', task.key)
    reply_bytes_left = reply_bytes_left and reply_bytes_left - Hooks.started.grant(task, agent, hash)
  end
  answers[n] = { answer, hash or {} }
  any_started = any_started or answer == 'OK'
end
if any_started then
  -- With this time, a problem is reported if an agent starts nothing while tasks wait for it.
  redis.call('HSET', agent.lease, 'lastStart', Time.now_text)
end
return answers
