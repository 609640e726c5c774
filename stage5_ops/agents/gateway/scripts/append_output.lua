-- append_output: appends output from a joined agent. Unlike `log`, it trusts neither the attempt, the offset nor the size.
-- KEYS    per chunk, from 8 on: hash, log of the attempt
-- ARGV    3 by how many bytes a log may exceed its task's limit
--         then per chunk: attempt, boot, byte offset, bytes
-- Returns per chunk {answer, the length of the log}
--         OK; GAP: it begins after the end of the log; FULL: only what fits was stored; FENCED: the attempt does not
--         run in this boot of this agent
local Attempts = require 'lib.attempts'
local Watches = require 'lib.watches'

local answers = {}
local k = 8

local function write(task, log, attempt, boot, offset, text)
  local found = { fields(task, 'status', 'attempt', 'agent', 'boot', 'outputLimit', 'watches') }
  if found[1] ~= 'RUNNING' or found[2] ~= attempt or found[3] ~= by or found[4] ~= boot then
    return { 'FENCED', 0 }
  end
  local have, most = redis.call('STRLEN', log), (tonumber(found[5]) or 0) + ARGV[3]
  offset = tonumber(offset)
  if offset > have then
    return { have < most and 'GAP' or 'FULL', have }
  end
  local fitting = string.sub(text, 1, math.max(0, most - offset))
  have = math.max(have, (Attempts.append(log, offset, fitting)))
  if found[6] then
    Watches.wake(string.sub(task, #space + 6), task, found[6])
  end
  return { #fitting < #text and 'FULL' or 'OK', have }
end

for at = 4, #ARGV, 4 do
  answers[#answers + 1] = write(KEYS[k], KEYS[k + 1], unpack(ARGV, at, at + 3))
  k = k + 2
end
return answers
