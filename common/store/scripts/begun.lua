-- begun: stores the starts of attempts, for agents that don't use the start gate. SCHEDULED, DISPATCHED -> RUNNING.
-- The lease does not matter, because the attempt has started already.
-- KEYS    per task, from 8 on: hash, history
-- ARGV    per task, from 3 on: id, attempt, agent, boot, how many ms ago it started
-- Returns per task OK; SAME: stored before; FENCED: the task is assigned to another boot; STALE_ATTEMPT; STALE_STATE;
--         TERMINAL; NOT_FOUND
local Attempts = require 'lib.attempts'
local History = require 'lib.history'
local Hooks = require 'hooks'
local Status = require 'lib.status'
local Time = require 'lib.time'
local Watches = require 'lib.watches'

local answers = {}
local k = 8

local function note(task, history, id, attempt, agent, boot, ago)
  local found = { fields(task, 'status', 'attempt', 'agent', 'boot', 'onAgentLost', 'watches') }
  local status = found[1]
  if not status then
    return 'NOT_FOUND'
  elseif Status.final[status] then
    return 'TERMINAL'
  elseif found[2] ~= attempt then
    return 'STALE_ATTEMPT'
  elseif found[3] ~= agent or found[4] ~= boot then
    return 'FENCED'
  elseif status == 'RUNNING' then
    return 'SAME'
  elseif not Status.begin[status] then
    return 'STALE_STATE'
  end
  if tonumber(attempt) > 1 then
    Attempts.forget_result(task)
  end
  Status.move(id, task, status, 'RUNNING', 'startedAt', Time.began(ago))
  History.record_start(history, status, attempt, agent, boot)
  if found[6] then
    Watches.wake(id, task, found[6])
  end
  Hooks.started.task({ key = task, onAgentLost = found[5] }, agent)
  return 'OK'
end

for at = 3, #ARGV, 5 do
  answers[#answers + 1] = note(KEYS[k], KEYS[k + 1], unpack(ARGV, at, at + 4))
  k = k + 2
end
return answers
