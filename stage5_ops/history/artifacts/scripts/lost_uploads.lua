-- lost_uploads: adds a warning to successful tasks whose agents have stopped sending their files.
-- KEYS    8 archive:uploads
-- ARGV    3 after how many ms of silence an upload is lost  4 the most tasks to look at
--         5 and 6 the warning's text before and after the agent's name
-- Returns how many tasks it has looked at
local Agents = require 'lib.agents'
local Archive = require 'stage5.archive'
local Shared = require 'shared'
local Time = require 'lib.time'

local before = Time.now - ARGV[3]
local due = Agents.on_hold() and {} or redis.call('ZRANGEBYSCORE', KEYS[8], '-inf', before, 'LIMIT', 0, ARGV[4])
for _, id in ipairs(due) do
  redis.call('ZREM', KEYS[8], id)
  local task = space .. 'task:' .. id
  local status, attempt, agent = fields(task, 'status', 'attempt', 'agent')
  local text = status == 'SUCCESS' and fields(task, 'artifacts:' .. attempt)
  local upload = text and cjson.decode(text)
  if upload and not Shared.complete(upload) then
    if upload.at > before then
      redis.call('ZADD', KEYS[8], upload.at, id)
    else
      local line = '{"kind":"artifact-dropped","agent":' .. cjson.encode(agent) .. '}\n'
      Shared.warn_of_files(id, task, attempt, line, ARGV[5] .. agent .. ARGV[6])
      Archive.queue_for_archive(id, task)
    end
  end
end
return #due
