-- open_left_out: opens the work of one note of runs that did not start, and uses up the note.
-- Returns OK; STALE_STATE: the note has changed, or it is from a pause and the job is paused again
local Agents = require 'lib.agents'
local LeftOut = require 'stage5_ops.automation.gaps.scripts.left_out'
local Pauses = require 'stage5_ops.automation.pause_records.scripts.pauses'
local Shared = require 'shared'

-- `seen` is the note as the caller read it. `owed` is an Owed (left_out_store.py).
local job, name, seen = unpack(ARGV, 3, 5)
local owed = decoded(ARGV[6])

local note = decoded(seen)
-- After a restore, `once` must know the left-out days as unknown before the pause ends and anything can start.
local is_doubted = Agents.on_hold() and hmget(space .. 'work:' .. job, 'once')
if hmget(LeftOut.notes_key(job), name) ~= seen then
  return 'STALE_STATE'
elseif not note.reason and Pauses.is_paused(job) and not is_doubted then
  LeftOut.wait_for_resume(job)
  return 'STALE_STATE'
end
local left_out_at = note.ended and decoded(note.ended).at
if note.ended and not note.given then
  note.given = owed.given
  note.untrusted = owed.untrusted
end

Shared.open_runs(job, owed, function(known, run, record)
  record.reason = note.reason or 'paused'
  record.createdAt = left_out_at or record.createdAt
  record.follower = note.ended and note
  record.pause = note.pause and { by = note.pause.by, reason = note.pause.reason }
  local is_closed = known.closed and known.closed.at >= (left_out_at or run.planned_at)
  local is_done = known.done and (known.counts or known.done.began > (left_out_at or ''))
  -- A follower that seemed not to be started turns out to have been held by its pause.
  local is_listed = known.open and (note.reason or known.open.reason ~= 'not-started')
  return not (is_listed or is_done or is_closed or Shared.has_run(run)), not note.ended
end)
if owed.dropped > 0 then
  redis.call('HINCRBY', space .. 'work:' .. job, note.reason and 'droppedUndone' or 'dropped', owed.dropped)
end
if owed.rest == '' then
  LeftOut.remove_note(job, name)
else
  note.first = owed.rest
  LeftOut.put_note(job, name, note)
end
return 'OK'
