-- ready: returns the next tasks in the queue, with the fields that an assignment needs. Changes nothing.
-- Returns per task a list of its id and these fields; nil if a field is missing, and only the id if its key is not a hash
local Agents = require 'lib.agents'
local Hooks = require 'hooks'

-- The ids come from the queue, so the script builds the keys of hashes from `prefix`. If there are hashes in `among`,
-- it returns only those tasks.
local pending, prefix, among = KEYS[8], KEYS[9], { unpack(KEYS, 10) }
local limit, names = tonumber(ARGV[3]), { unpack(ARGV, 4) }

if Agents.on_hold() then
  return {}
end
local ids = #among > 0 and {} or Hooks.turn.ready_tasks(pending, limit) or redis.call('ZRANGE', pending, 0, limit - 1)
for _, key in ipairs(among) do
  local id = string.sub(key, #prefix + 1)
  ids[#ids + 1] = redis.call('ZSCORE', pending, id) and Hooks.may_assign.now(id) and id or nil
end
local answers = {}
for n, id in ipairs(ids) do
  answers[n] = { id, hmget(prefix .. id, unpack(names)) }
end
return answers
