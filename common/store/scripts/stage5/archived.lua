-- Tasks of which a part is only in the archive.
local Needs = require 'lib.needs'
local Used = require 'stage5.used'

-- Returns whether the log of an attempt has left Redis. `output_left` is the task's field of that name.
local function log_has_moved(attempt, output_left)
  return output_left and tonumber(attempt) <= (tonumber(output_left) or 0) and Used.has_archive()
end

-- Leaves output for the archiver, which appends it to a log that has left Redis.
local function append_later(task, attempt, offset, text)
  redis.call('RPUSH', task .. ':late', attempt .. ' ' .. offset .. ' ' .. text)
end

-- Returns whether a part of the task that a retry needs is only in the archive.
local function is_archived(id)
  local stub, result_left = hmget(space .. 'task:' .. id, 'stub', 'resultLeft')
  return stub or result_left and Used.has_archive()
end

-- Notes whether the result or last output of a needed task is only in the archive.
local archived_needs = {}
local function note_need(need)
  archived_needs[need.id] = need.stub or (need.outputLeft or false) == need.attempt and need.attempt ~= '0'
end

-- Agents read what a task needs from Redis, so it can't start while some of that is only in the archive. Asks the
-- task-managers to bring those back (archive/reading/needs.py), and returns one of them.
local function fetch_needs(id, needs, workflow)
  local missing
  for _, need in ipairs(needs) do
    if archived_needs[need] then
      redis.call('HSETNX', space .. 'archive:wanted', need, '')
      missing = need
    end
    if archived_needs[need] or not workflow then
      -- That keeps it in Redis.
      Needs.join(id, need)
    end
  end
  return missing
end

return {
  log_has_moved = log_has_moved, append_later = append_later, is_archived = is_archived, note_need = note_need,
  fetch_needs = fetch_needs,
}
