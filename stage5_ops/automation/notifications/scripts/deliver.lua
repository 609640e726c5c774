-- deliver: a sender takes notifications that are due. For a while nobody else gets them; if the sender is killed, they are
-- due again then.
-- Returns per notification its hash as a flat list.
-- A restored system on hold sends only the message about its hold, whose receiver is in its own settings.
local Agents = require 'lib.agents'
local Time = require 'lib.time'

-- create_notifications.lua explains the three sets. `project` is '' for the notifications that have none.
local due, prefix, due_0_3, due_0_6 = unpack(KEYS, 8, 11)
local most, taken_ms, project = tonumber(ARGV[3]), ARGV[4], ARGV[5]

local function is_about_hold(id)
  local event, about, url = hmget(prefix .. id, 'event', 'about', 'url')
  return event == 'system.problem' and about == 'on-hold' and url == ''
end

local held = Agents.on_hold()
local ready, taken = {}, {}
local sets = held and { due_0_6 } or { due, due_0_3, due_0_6 }
if project ~= '' then
  local own = due .. ':of:' .. project
  sets = held and {} or { own }
  if redis.call('EXISTS', own) == 0 then
    redis.call('SREM', space .. 'notifications:projects', project)
  end
end
for _, set in ipairs(sets) do
  local found = redis.call('ZRANGEBYSCORE', set, '-inf', Time.now, 'WITHSCORES', 'LIMIT', 0, held and -1 or most)
  for i = 1, #found, 2 do
    if not held or is_about_hold(found[i]) then
      ready[#ready + 1] = { id = found[i], at = tonumber(found[i + 1]), set = set }
    end
  end
end
-- Oldest first, so that no set holds up another.
table.sort(ready, function(a, b) return a.at < b.at or (a.at == b.at and a.id < b.id) end)
for i = 1, math.min(most, #ready) do
  local id, set = ready[i].id, ready[i].set
  local notification = prefix .. id
  if hmget(notification, 'state') == 'waiting' then
    redis.call('HINCRBY', notification, 'tries', 1)
    redis.call('ZADD', set, Time.now + taken_ms, id)
    taken[#taken + 1] = redis.call('HGETALL', notification)
  else
    redis.call('ZREM', set, id)
  end
end
return taken
