-- lost_uploads: adds a warning to successful tasks whose agents have stopped sending their files.
-- Returns how many tasks it has looked at
local Agents = require 'lib.agents'
local Archive = require 'stage5_ops.history.archive.scripts.archive'
local Shared = require 'shared'
local Time = require 'lib.time'

local uploads = KEYS[8]
-- An upload is lost after `silence_ms`. The warning has the agent's name between the two texts.
local silence_ms, most, text_before, text_after = unpack(ARGV, 3, 6)

local before = Time.now - silence_ms
local due = Agents.on_hold() and {} or redis.call('ZRANGEBYSCORE', uploads, '-inf', before, 'LIMIT', 0, most)
for _, id in ipairs(due) do
  redis.call('ZREM', uploads, id)
  local task = space .. 'task:' .. id
  local status, attempt, agent = hmget(task, 'status', 'attempt', 'agent')
  local text = status == 'SUCCESS' and hmget(task, 'artifacts:' .. attempt)
  local upload = text and cjson.decode(text)
  if upload and not Shared.complete(upload) then
    if upload.at > before then
      redis.call('ZADD', uploads, upload.at, id)
    else
      local line = '{"kind":"artifact-dropped","agent":' .. cjson.encode(agent) .. '}\n'
      Shared.warn_of_files(id, task, attempt, line, text_before .. agent .. text_after)
      Archive.queue_for_archive(id, task)
    end
  end
end
return #due
