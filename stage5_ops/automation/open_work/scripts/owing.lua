-- Records that some work is owed, because its time has come.
local Pauses = require 'stage5_ops.automation.pause_records.scripts.pauses'
local Records = require 'stage5_ops.automation.open_work.scripts.records'
local Time = require 'lib.time'

-- With `once`, no work is provisional, also if it was done before the job had that field.
local function is_provisional_run(job, name)
  return hmget(space .. name, 'workProvisional') and Records.mode_of(job) == 'all'
end

local function is_provisional_success(record)
  return record.provisional and Records.mode_of(record.job) == 'all'
end

-- Returns whether a record is done or being done only provisionally: by runs that a later time has to repeat.
local function is_provisional(record)
  if Records.is_settled(record) and not record.provisional then
    return false
  end
  local names = Records.running(record.job, record.id)
  for _, name in ipairs(names) do
    if not is_provisional_run(record.job, name) then
      return false
    end
  end
  return names[1] ~= nil or is_provisional_success(record)
end

-- Returns whether a record says already that the schedule of this piece has asked for it.
local function is_marked(record, piece)
  return record.owed and (record.schedule or not piece.schedule)
end

-- Makes a record owed for the time of this `piece`. It does not store the record.
local function mark_owed(record, piece)
  local was_marked = is_marked(record, piece)
  record.owed = true
  if piece.schedule and not (was_marked and (record.isOver or Records.is_settled(record))) then
    record.schedule = piece.schedule
    record.plannedAt = piece.plannedAt or record.plannedAt
  end
  if not was_marked and not is_provisional_success(record) then
    Records.pass_to_followers(record)
  end
end

-- Gives a record the reason why it has no run, when its last time has come.
local function leave_undone(record, piece, reason)
  Records.decide(record, reason)
  record.run, record.canRetry, record.cause = nil, nil, nil
  record.schedule = piece.schedule or record.schedule
  record.plannedAt = piece.plannedAt or record.plannedAt
end

-- Returns the pause of a job or schedule that stops work due at the timestamp `at`: its author and reason, if they are
-- still known.
local function pause_of(member, at)
  local period = Pauses.stopping(Pauses.periods_of(member), Time.instant(at))
  local pause = decoded(period and hmget(space .. 'pauses:all', period.id))
  return period and { by = pause.by, reason = pause.reason }
end

-- Returns whether a follower has a record for the period of this piece, whatever its values.
local function has_period(piece)
  local position = piece.position
  return position and redis.call('ZCOUNT', Records.key_of(piece.job, 'periods'), position, position) > 0
end

-- Returns whether a record takes the reason of this `owed`, because no run has decided it for good.
local function takes_reason(record, owed, pause)
  if not (owed.isBackfill or owed.follower) and is_provisional(record) then
    return true
  end
  local is_new = not record.list and not record.isForgotten
  local is_unstarted = record.state == 'not-started' and (pause or record.isBlocked)
  local is_not_redone = record.state == 'outdated' and pause and record.isBlocked
  local is_undecided = is_new or record.state == 'waiting' or is_unstarted or is_not_redone
  return is_undecided and not Records.running(record.job, record.id)[1]
end

-- Records work that was due. `owed` has its `piece` and the `reason` why it has no run, and can have:
--   follower      how a repair starts it as a follower
--   lacksValues   the piece lacks values that only a run of the leader has, so any record of its period counts
--   onlyIfPaused  its schedule has `catchUp: none`
--   isBackfill    a person has asked for the time, so a provisional success is enough
--   pausedAt      when its pause has stopped it, if not at its planned time
local function owe(owed)
  local piece, reason = owed.piece, owed.reason
  local may_be_paused = reason == 'missed' or reason == 'paused'
  local at = owed.pausedAt or piece.plannedAt
  local own_pause = reason == 'missed' and piece.schedule and pause_of(Pauses.schedule_member(piece.schedule), at)
  local pause = own_pause or may_be_paused and pause_of(piece.job, at)
  if owed.onlyIfPaused and not pause or owed.lacksValues and has_period(piece) then
    return
  end
  local record = Records.read_or_new(piece)
  local is_last_time = not (owed.isBackfill or owed.follower)
  if takes_reason(record, owed, pause) then
    leave_undone(record, piece, own_pause and 'schedule-paused' or pause and 'paused' or reason)
    record.pause = pause and pause.reason and pause or nil
  elseif is_marked(record, piece) and (record.isOver or not is_last_time) then
    return
  end
  record.isOver = record.isOver or is_last_time or nil
  record.follower = owed.follower or record.follower
  mark_owed(record, piece)
  Records.put(record)
end

return {
  is_provisional_run = is_provisional_run, is_provisional_success = is_provisional_success,
  is_provisional = is_provisional, is_marked = is_marked, mark_owed = mark_owed, leave_undone = leave_undone, owe = owe,
}
