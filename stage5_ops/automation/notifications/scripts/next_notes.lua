-- next_notes: reads the oldest notes of each project, in turns. Changes nothing.
-- Returns the notes
local Borders = require 'stage5_ops.automation.projects.scripts.borders'

local notes, most = KEYS[8], tonumber(ARGV[3])

-- Redis does nothing else during the search.
local SEARCHED = 20000

local function project_of(text)
  -- Most notes are about ends, and decoding them all would be slow.
  if not (string.find(text, '"event":', 1, true) or string.find(text, '"schedule":', 1, true)) then
    local at = string.find(text, '"project":', 1, true)
    return at and string.match(text, '^"project": ?"([^"]*)', at) or 'default'
  end
  local note = decoded(text)
  local run = note.taskId and 'task:' .. tostring(note.taskId)
    or note.workflowId and 'workflow:' .. tostring(note.workflowId)
  if run then
    return hmget(space .. run, 'project') or 'default'
  end
  return Borders.project_by_prefix(tostring(note.scheduleId or note.schedule))
end

if redis.call('LLEN', notes) <= most or redis.call('EXISTS', space .. 'projects:all') == 0 then
  return redis.call('LRANGE', notes, 0, most - 1)
end
local counts, rounds, chosen = {}, {}, {}
for _, text in ipairs(redis.call('LRANGE', notes, 0, SEARCHED - 1)) do
  local project = project_of(text)
  local round = (counts[project] or 0) + 1
  if round <= most then
    counts[project], rounds[round] = round, rounds[round] or {}
    table.insert(rounds[round], text)
  end
end
for _, round in ipairs(rounds) do
  for i = 1, math.min(#round, most - #chosen) do
    chosen[#chosen + 1] = round[i]
  end
end
return chosen
