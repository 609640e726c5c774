-- return_output: puts the log of a task's last attempt back into Redis, and lets the tasks that need it be judged again.
-- KEYS    8 archive:wanted  9 archive:output  10 its hash  11 a key with the log
-- ARGV    3 its id  4 its createdAt  5 the revision that the log is from  6 the attempt  7 the length of the log
-- Returns OK, also if nothing has to come back any more; STALE_STATE: the task has changed, so try again
local Queue = require 'lib.queue'
local Status = require 'lib.status'
local Time = require 'lib.time'

local task, attempt = KEYS[10], ARGV[6]
local status, created, last, left, revision, archived, stub, deleted =
  fields(task, 'status', 'createdAt', 'attempt', 'outputLeft', 'revision', 'archived', 'stub', 'deleted')
if Status.final[status] and not deleted and (stub or last ~= '0' and last == left) then
  if stub or created ~= ARGV[4] or last ~= attempt or (tonumber(archived or 0) or 0) > tonumber(ARGV[5])
    or revision ~= archived or redis.call('STRLEN', KEYS[11]) ~= tonumber(ARGV[7]) then
    redis.call('UNLINK', KEYS[11])
    return 'STALE_STATE'
  end
  if ARGV[7] ~= '0' then
    redis.call('RENAME', KEYS[11], task .. ':log:' .. attempt)
    redis.call('PERSIST', task .. ':log:' .. attempt)
  end
  redis.call('HSET', task, 'outputLeft', string.format('%d', attempt - 1))
  redis.call('ZADD', KEYS[9], Time.now_text, ARGV[3])
end
redis.call('UNLINK', KEYS[11])
redis.call('HDEL', KEYS[8], ARGV[3])
redis.call('RPUSH', space .. 'tasks:ended', ARGV[3])
Queue.ring('bell:needs')
return 'OK'
