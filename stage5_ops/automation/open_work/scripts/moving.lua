-- Gives a record and its unfinished runs another piece, after a change of the job's keys or of its id.
local Records = require 'stage5_ops.automation.open_work.scripts.records'

local RANK = { outdated = 5, done = 4, closed = 3, unknown = 2 }

-- Returns the one of two records that stays if they get the same id. Work that may be done comes first.
local function merged(one, other)
  local rank, others_rank = RANK[one.state] or 1, RANK[other.state] or 1
  local stays = (rank > others_rank or rank == others_rank and one.tick > other.tick) and one or other
  stays.owed = one.owed or other.owed
  stays.schedule = stays.schedule or one.schedule or other.schedule
  return stays
end

-- A job's own schedule has the id of the job.
local function rename_schedule(work, old_job)
  work.schedule = work.schedule == old_job and work.job or work.schedule
end

local function move_runs(job, id, piece)
  local prefix = job .. ' ' .. id
  for _, entry in ipairs(redis.call('ZRANGEBYLEX', Records.unfinished, '[' .. prefix, '(' .. prefix .. '!')) do
    local name = string.match(entry, '%S+$')
    local own = decoded(hmget(space .. name, 'piece'))
    local params = own.params
    Records.take_piece(own, piece)
    rename_schedule(own, job)
    own.params = params
    redis.call('ZREM', Records.unfinished, entry)
    if redis.call('EXISTS', space .. name) == 1 then
      redis.call('HSET', space .. name, 'piece', cjson.encode(own), 'work', piece.id)
      redis.call('ZADD', Records.unfinished, 0, piece.job .. ' ' .. piece.id .. ' ' .. name)
    end
  end
end

local function move_note_for_followers(job, id, piece)
  local started = hmget(Records.key_of(job, 'for-followers'), id)
  if started then
    redis.call('HDEL', Records.key_of(job, 'for-followers'), id)
    redis.call('HSET', Records.key_of(piece.job, 'for-followers'), piece.id, started)
  end
  if redis.call('HDEL', Records.key_of(job, 'changed'), id) == 1 then
    redis.call('HINCRBY', Records.key_of(piece.job, 'changed'), piece.id, 1)
  end
end

-- Its runs keep the names that they have under the old job.
local function keep_run_names(record)
  for field in string.gmatch('run success repeats partlyDoneBy supersededBy', '%S+') do
    if record[field] then
      record[field].job = record[field].job or record.job
    end
  end
end

local function move(record, piece)
  local job, id = record.job, record.id
  keep_run_names(record)
  move_note_for_followers(job, id, piece)
  Records.remove(record)
  local other = Records.read(piece.job, piece.id)
  if other then
    Records.remove(other)
  end
  Records.take_piece(record, piece)
  rename_schedule(record, job)
  move_runs(job, id, piece)
  record = other and merged(record, other) or record
  if other and job ~= piece.job and Records.running(piece.job, piece.id)[1] then
    -- The ticks of two jobs can't be compared, so the run in progress decides.
    record.tick = 0
  end
  record.list = nil
  Records.write(record)
end

return { move = move }
