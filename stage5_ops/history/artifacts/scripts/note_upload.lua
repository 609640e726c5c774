-- note_upload: stores how far the files of an attempt are uploaded, in the field `artifacts:<attempt>` of its task:
-- {"at": time of its agent's last request (ms), and once the list is stored: "size" of the stream, "stored" bytes}.
-- `artifactsAt` is the latest `at` of an unfinished upload. It keeps the task in Redis for a while.
-- KEYS    8 the task's hash
-- ARGV    3 task id  4 its createdAt  5 attempt  6 size, or '' to store only the time  7 stored bytes
--         8 a warning about files that the server did not take, or ''
-- Returns the field; '' if Redis has neither the task nor its stub
local Archive = require 'stage5.archive'
local Shared = require 'shared'
local Status = require 'lib.status'
local Time = require 'lib.time'

local task, name = KEYS[8], 'artifacts:' .. ARGV[5]
local created, status, text = fields(task, 'createdAt', 'status', name)
if created ~= ARGV[4] then
  return ''
end

local upload = text and cjson.decode(text) or {}
-- A piece usually arrives right after the last one was noted. Noting that too would cost each piece another fsync.
local JUST_NOW = 100
if Shared.complete(upload) or text and ARGV[6] == '' and math.abs(Time.now - upload.at) < JUST_NOW then
  return text
end
upload.at = Time.now
if ARGV[6] ~= '' then
  upload.size = upload.size or tonumber(ARGV[6])
  upload.stored = math.max(upload.stored or 0, tonumber(ARGV[7]))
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
    redis.call('ZREM', space .. 'archive:uploads', ARGV[3])
  else
    redis.call('HSET', task, 'artifactsAt', string.format('%.0f', latest))
  end
end
if ARGV[8] ~= '' then
  Shared.warn_of_files(ARGV[3], task, ARGV[5], ARGV[8], cjson.decode(ARGV[8]).message)
end
if Status.final[status] and (ARGV[6] ~= '' or not text) then
  Archive.queue_for_archive(ARGV[3], task)
end
return new
