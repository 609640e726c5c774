-- give_pieces: gives old runs their pieces. It lists the unfinished ones, and records the failures that have no record.
-- Returns OK
local Outcomes = require 'stage5_ops.automation.open_work.scripts.outcomes'
local Records = require 'stage5_ops.automation.open_work.scripts.records'
local Tools = require 'lib.tools'
local WorkRuns = require 'stage5_ops.automation.open_work.scripts.work_runs'

-- Each has its `run`, its `status` if it has ended and its old `entry` in works:unfinished, or '' for these. It has a
-- `piece` (JSON) if it does work of its job, and `isStep` if it is a step of a scheduled run.
local requests = decoded(ARGV[3])

local function begin(name, text, is_step)
  local piece = cjson.decode(text)
  WorkRuns.begin(name, text)
  WorkRuns.check_entry(piece.job .. ' ' .. piece.id .. ' ' .. name)
  local record = Records.read(piece.job, piece.id)
  -- The run around it may get its piece later.
  record.isStep = record.isStep or is_step or nil
  -- A restore doubts only the records that are older than it.
  if record.tick == 0 or record.state == 'waiting' then
    record.decidedAt = hmget(space .. name, 'createdAt')
  end
  Records.put(record)
end

-- For the old release, a command that was cancelled at work had done nothing.
local function doubt_cancelled(name, piece)
  local record = Records.read_or_new(piece)
  local counts_as_undone = Records.mode_of(piece.job) == 'once' and not Records.MAY_BE_DONE[record.state]
  if counts_as_undone and Outcomes.review(name).is_interrupted then
    Records.decide(record, 'unknown', record.tick)
    record.owed = true
    record.run = record.run or Records.run_named(name)
    Records.put(record)
  end
end

Tools.allow_when_full()
for _, request in ipairs(requests) do
  local was_listed = redis.call('ZREM', Records.unfinished, request.entry) == 1
  if request.piece and (request.status == '' or was_listed and request.status ~= 'SUCCESS') then
    begin(request.run, request.piece, request.isStep)
  elseif request.piece then
    redis.call('HSET', space .. request.run, 'piece', request.piece, 'work', cjson.decode(request.piece).id)
  else
    redis.call('HDEL', space .. request.run, 'work')
  end
  if request.piece and request.status == 'CANCELLED' then
    doubt_cancelled(request.run, cjson.decode(request.piece))
  end
end
return 'OK'
