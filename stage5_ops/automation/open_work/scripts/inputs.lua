-- Lets a piece of a follower wait for its inputs, and makes it outdated if one of them is redone.
-- Python decides which pieces are its inputs (inputs/missing.py). The scripts only compare numbers from works:successes.
-- These fields of a record have such a number:
--   made         its newest success. It counts as one if it gets outdated, or if a restore makes it unknown
--   newestInput  the newest success of its inputs
--   seenInputs   the count when its newest run began
--   usedInputs   the count when the run of its success began
-- A follower's record can also have:
--   waitsFor      the input that it lacks
--   inputRedone   it is done, but an input is `running` or `open` again. So its own followers wait
--   wanted        the start that waits for that input: its `member` of after:due, its note `ended`, and its `made`
--   dueStart      the member of after:due that is about to start it
--   isBlocked     it is not open, because it is about to start, or its input is open, is running or comes later
--   inputChanges  counts the requests to check its inputs, so that an older check can't overwrite a newer one
local Records = require 'stage5_ops.automation.open_work.scripts.records'

local successes = space .. 'works:successes'

local function count_success()
  return redis.call('INCR', successes)
end

-- Asks for a check of a record's inputs (check_inputs.lua). It does not store the record.
local function ask_for_check(record)
  record.inputChanges = (record.inputChanges or 0) + 1
  redis.call('ZADD', Records.key_of(record.job, 'to-check'), 0, record.id)
  Records.wake(record.job)
end

-- Returns whether a record would be open only because its start has not come yet.
local function may_be_blocked(record)
  return record.state == 'not-started' or record.state == 'outdated' and Records.mode_of(record.job) ~= 'once'
end

local function has_newer_input(record)
  return (record.newestInput or 0) > (record.usedInputs or 0)
end

-- Makes a record outdated if it is done, but with an older input than the newest.
local function outdate_if_stale(record)
  if record.state == 'done' and has_newer_input(record) then
    -- The tick stays, so that a run which has begun since can still decide.
    Records.decide(record, 'outdated', record.tick)
    record.owed, record.canRetry = true, nil
    record.isBlocked = may_be_blocked(record) or nil
    -- The work of its followers is made from the older input too.
    record.made = count_success()
    ask_for_check(record)
  end
end

-- Returns the record of a follower's piece, or a new one that waits for its first check.
local function read_or_new(piece)
  local record = Records.read_or_new(piece)
  if not (record.list or record.isForgotten) then
    record.state, record.isBlocked = 'not-started', true
  end
  return record
end

-- Returns whether a start for the success `made` of an input is needed, because no run has begun since.
local function needs_start(record, made)
  return not record.seenInputs or made > record.seenInputs
end

-- Called when a run begins or is retried. A retried workflow keeps the steps that it has done with its first inputs.
local function on_begin(record, name)
  local count = redis.call('GET', successes) or '0'
  redis.call(string.find(name, '^task:') and 'HSET' or 'HSETNX', space .. name, 'workInputs', count)
  record.seenInputs = math.max(record.seenInputs or 0, tonumber(hmget(space .. name, 'workInputs')))
  record.waitsFor, record.dueStart = nil, nil
  -- A pause may have given outdated work its own reason.
  if record.state == 'outdated' or record.usedInputs and has_newer_input(record) then
    redis.call('HSET', space .. name, 'workOutdated', 1)
  end
end

-- Called when the success of a run decides its record.
local function on_success(record, name)
  record.made = count_success()
  record.usedInputs = tonumber(hmget(space .. name, 'workInputs') or 0)
  redis.call('HSET', space .. name, 'workMade', record.made)
  outdate_if_stale(record)
end

-- Called after each end of a run, also if that has not changed its record.
local function on_end(piece)
  local record = Records.read(piece.job, piece.id)
  if record and record.inputChanges then
    ask_for_check(record)
    Records.write(record)
  end
  Records.note_change(piece.job, piece.id)
end

return {
  count_success = count_success, ask_for_check = ask_for_check, may_be_blocked = may_be_blocked,
  outdate_if_stale = outdate_if_stale, read_or_new = read_or_new, needs_start = needs_start, on_begin = on_begin,
  on_success = on_success, on_end = on_end,
}
