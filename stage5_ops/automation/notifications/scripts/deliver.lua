-- deliver: a sender takes notifications that are due. For a while nobody else gets them; if the sender is killed, they are
-- due again then.
-- KEYS  8 notifications:due  9 the prefix of notifications  10 notifications:due:0.3  11 notifications:due:0.6
-- ARGV  3 how many at most  4 for how many ms they are taken  5 their project; '' for the rest
-- Returns per notification its hash as a flat list.
-- A restored system on hold sends only the message about its hold, whose receiver is in its own settings.
local Agents = require 'lib.agents'
local Time = require 'lib.time'

local held = Agents.on_hold()
local most, due, taken = tonumber(ARGV[3]), {}, {}
local sets = held and { KEYS[11] } or { KEYS[8], KEYS[10], KEYS[11] }
if ARGV[5] ~= '' then
  local own = KEYS[8] .. ':of:' .. ARGV[5]
  sets = held and {} or { own }
  if redis.call('EXISTS', own) == 0 then
    redis.call('SREM', space .. 'notifications:projects', ARGV[5])
  end
end
for _, set in ipairs(sets) do
  local found = redis.call('ZRANGEBYSCORE', set, '-inf', Time.now, 'WITHSCORES', 'LIMIT', 0, held and -1 or most)
  for i = 1, #found, 2 do
    local about = held and { fields(KEYS[9] .. found[i], 'event', 'about', 'url') }
    if not held or (about[1] == 'system.problem' and about[2] == 'on-hold' and about[3] == '') then
      due[#due + 1] = { id = found[i], at = tonumber(found[i + 1]), set = set }
    end
  end
end
-- Oldest first, so that no set holds up another.
table.sort(due, function(a, b) return a.at < b.at or (a.at == b.at and a.id < b.id) end)
for i = 1, math.min(most, #due) do
  local id, set = due[i].id, due[i].set
  local notification = KEYS[9] .. id
  if fields(notification, 'state') == 'waiting' then
    redis.call('HINCRBY', notification, 'tries', 1)
    redis.call('ZADD', set, Time.now + ARGV[4], id)
    taken[#taken + 1] = redis.call('HGETALL', notification)
  else
    redis.call('ZREM', set, id)
  end
end
return taken
