-- log: appends output of attempts. Repeated or overlapping parts are written once. Output can arrive after the end of
-- its attempt. Output of the latest attempt is always stored. Output of an earlier attempt is stored only if no output
-- before it is missing.
-- KEYS    per task, from 8 on: hash, log of the attempt
-- ARGV    per task, from 3 on: attempt, agent, boot, byte offset, text
-- Returns per task OK; STALE_ATTEMPT; FENCED: another boot runs this attempt; NOT_FOUND
local Archive = require 'stage5.archive'
local Archived = require 'stage5.archived'
local Attempts = require 'lib.attempts'
local Status = require 'lib.status'
local Watches = require 'lib.watches'

local answers = {}
local k = 8

local function write(task, log, attempt, agent, boot, offset, text)
  local found = { fields(task, 'status', 'attempt', 'agent', 'boot', 'outputLeft', 'watches') }
  local moved = Archived.log_has_moved(attempt, found[5])
  if not found[1] then
    return 'NOT_FOUND'
  elseif found[2] ~= attempt then
    if not moved and redis.call('STRLEN', log) < tonumber(offset) or tonumber(attempt) > (tonumber(found[2]) or 0) then
      return 'STALE_ATTEMPT'
    end
  elseif found[3] ~= agent or found[4] ~= boot then
    return 'FENCED'
  end
  if moved then
    Archived.append_later(task, attempt, offset, text)
  else
    Attempts.append(log, tonumber(offset), text)
  end
  if Status.final[found[1]] then
    Archive.queue_for_archive(string.sub(task, #space + 6), task)
  elseif found[6] then
    Watches.wake(string.sub(task, #space + 6), task, found[6])
  end
  return 'OK'
end

for at = 3, #ARGV, 5 do
  answers[#answers + 1] = write(KEYS[k], KEYS[k + 1], unpack(ARGV, at, at + 4))
  k = k + 2
end
return answers
