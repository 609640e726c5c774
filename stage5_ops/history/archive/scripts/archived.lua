-- Tasks of which a part is only in the archive.
local Inputs = require 'stage5_ops.history.archive.scripts.inputs'
local Needs = require 'lib.needs'
local Used = require 'stage5_ops.base.store.scripts.used'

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

-- Notes whether a needed task has to come back from the archive, and whether its log is only there.
local archived_needs, archived_logs = {}, {}
local function note_need(need)
  archived_logs[need.id] = Inputs.last_log_has_left(need.attempt, need.outputLeft)
  archived_needs[need.id] = need.stub or archived_logs[need.id] and not Inputs.logs_may_leave()
end

-- A task can't start while the result of a needed task is only in the archive. Asks the task-managers to bring those
-- back (archive/reading/needs.py), and returns one of them. For their logs, see inputs.lua.
local function fetch_needs(id, needs, workflow)
  local missing, lacks_log
  for _, need in ipairs(needs) do
    lacks_log = lacks_log or archived_logs[need]
    if archived_needs[need] then
      redis.call('HSETNX', space .. 'archive:wanted', need, '')
      missing = need
    end
    if archived_needs[need] or not workflow then
      -- That keeps it in Redis.
      Needs.join(id, need)
    end
  end
  if lacks_log and not missing then
    Inputs.keep_from_stage_1(id)
  end
  return missing
end

return {
  log_has_moved = log_has_moved, append_later = append_later, is_archived = is_archived, note_need = note_need,
  fetch_needs = fetch_needs,
}
