-- drop_stubs: deletes old stubs with their requestIds, so that these ids can be used again.
-- It keeps those that a task waits for, or that have a change which is not archived.
-- Returns how many it is done with
local Agents = require 'lib.agents'
local Clock = require 'lib.clock'
local Retention = require 'lib.retention'
local Shared = require 'shared'
local Time = require 'lib.time'
local Tools = require 'lib.tools'

local stubs = space .. 'archive:stubs'
-- If `keep_ms` is 'none', all stubs are deleted, because the archive is switched off.
local archive_id, keep_ms, most = unpack(ARGV, 3, 5)

local all = keep_ms == 'none'
if not Shared.bound(archive_id) or not all and (Agents.on_hold() or Clock.deletion_waits()) then
  return
end
Tools.allow_when_full()
local before = all and '+inf' or Time.now - keep_ms
local names = Shared.due_in(stubs, before, most)
local full, done = #names == tonumber(most), 0
for _, name in ipairs(names) do
  local key = space .. name
  local stub, id, request, revision, archived = hmget(key, 'stub', 'taskId', 'requestId', 'revision', 'archived')
  if stub and not all and (revision ~= archived or Retention.awaited(key)) then
    redis.call('ZADD', stubs, Shared.postponed(before, full), name)
  else
    if stub then
      redis.call('UNLINK', key, key .. ':needed', key .. ':late')
      local owner = (request or '') ~= '' and redis.pcall('GET', space .. 'request:' .. request)
      if type(owner) == 'string' and string.match(owner, '^%S+') == id then
        redis.call('UNLINK', space .. 'request:' .. request)
      end
    end
    done = done + redis.call('ZREM', stubs, name)
  end
end
return full and #names or done
