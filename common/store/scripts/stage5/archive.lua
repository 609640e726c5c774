-- The functions for the archive and for the files of attempts (stage5_ops/history).

-- Returns whether the store has an archive.
local archive_exists
local function has_archive()
  archive_exists = archive_exists or redis.call('EXISTS', space .. 'archive:id')
  return archive_exists == 1
end

-- Queues an ended task for the archive, if there is one. Every script that changes an ended task calls it.
local function queue_for_archive(id, task)
  if has_archive() then
    local revision = tonumber(redis.call('HGET', task, 'revision') or 0) or 0
    redis.call('HSET', task, 'revision', revision < now and now_text or string.format('%d', revision + 1))
    redis.call('ZADD', space .. 'archive:queue', 'NX', now_text, id)
  end
end

-- `uploads` is '1' if the agent will upload files of this attempt. That is stored with the result, so that no task that
-- needs the files can start without knowing of them.
local function on_report(task, attempt, uploads)
  if uploads ~= '' and redis.call('HSETNX', task, 'artifacts:' .. attempt, '{"at":' .. now_text .. '}') == 1 then
    redis.call('HSET', task, 'artifactsAt', now_text)
  end
  if uploads ~= '' and redis.call('HEXISTS', task, 'artifactsAt') == 1 then
    redis.call('ZADD', space .. 'archive:uploads', now_text, string.sub(task, #space + #'task:' + 1))
  end
end

-- Returns whether the log of an attempt has left Redis. `output_left` is the task's field of that name.
local function log_has_moved(attempt, output_left)
  return output_left and tonumber(attempt) <= (tonumber(output_left) or 0) and has_archive()
end

-- Leaves output for the archiver, which appends it to a log that has left Redis.
local function append_later(task, attempt, offset, text)
  redis.call('RPUSH', task .. ':late', attempt .. ' ' .. offset .. ' ' .. text)
end

-- Returns whether a part of the task that a retry needs is only in the archive.
local function is_archived(id)
  local stub, result_left = unpack(fields(space .. 'task:' .. id, 'stub', 'resultLeft'), 1, 2)
  return stub or result_left and has_archive()
end

-- Notes whether the result or last output of an ended task is only in the archive.
local archived_needs = {}
local function note_need(id, attempt, stub, output_left)
  archived_needs[id] = stub or output_left == attempt and attempt ~= '0'
end

-- Agents read what a task needs from Redis, so it can't start while some of that is only in the archive. Asks the
-- task-managers to bring those back (archive/reading/needs.py), and returns one of them.
local function fetch_needs(id, needs, workflow)
  local missing
  for _, need in ipairs(has_archive() and needs or {}) do
    if archived_needs[need] then
      redis.call('HSETNX', space .. 'archive:wanted', need, '')
      missing = need
    end
    if archived_needs[need] or not workflow then
      -- That keeps it in Redis.
      join(id, need)
    end
  end
  return missing
end
