-- note_upload: stores how far the files of an attempt are uploaded, in the field `artifacts:<attempt>` of its task:
-- {"at": time of its agent's last request (ms), and once the list is stored: "size" of the stream, "stored" bytes}.
-- `artifactsAt` is the latest `at` of an unfinished upload. It keeps the task in Redis for a while.
-- Returns the field; '' if Redis has neither the task nor its stub
local Archive = require 'stage5_ops.history.archive.scripts.archive'
local Shared = require 'shared'
local Status = require 'lib.status'
local Time = require 'lib.time'

local task = KEYS[8]
-- If `size` is '', only the time is stored. `warning` is about files that the server did not take, or ''.
local id, created_at, attempt, size, stored, warning = unpack(ARGV, 3, 8)

local name = 'artifacts:' .. attempt
local created, status, text = hmget(task, 'createdAt', 'status', name)
if created ~= created_at then
  return ''
end

local upload = text and cjson.decode(text) or {}
-- A piece usually arrives right after the last one was noted. Noting that too would cost each piece another fsync.
local JUST_NOW = 100
if Shared.complete(upload) or text and size == '' and math.abs(Time.now - upload.at) < JUST_NOW then
  return text
end
upload.at = Time.now
if size ~= '' then
  upload.size = upload.size or tonumber(size)
  upload.stored = math.max(upload.stored or 0, tonumber(stored))
end
local new = cjson.encode(upload)
redis.call('HSET', task, name, new, 'artifactsAt', Time.now_text)

if Shared.complete(upload) then
  local latest = 0
  for _, other in ipairs(redis.call('HKEYS', task)) do
    if string.sub(other, 1, 10) == 'artifacts:' then
      local earlier = cjson.decode(redis.call('HGET', task, other))
      latest = Shared.complete(earlier) and latest or math.max(latest, earlier.at)
    end
  end
  if latest == 0 then
    redis.call('HDEL', task, 'artifactsAt')
    redis.call('ZREM', space .. 'archive:uploads', id)
  else
    redis.call('HSET', task, 'artifactsAt', string.format('%.0f', latest))
  end
end
if warning ~= '' then
  Shared.warn_of_files(id, task, attempt, warning, cjson.decode(warning).message)
end
if Status.final[status] and (size ~= '' or not text) then
  Archive.queue_for_archive(id, task)
end
return new
