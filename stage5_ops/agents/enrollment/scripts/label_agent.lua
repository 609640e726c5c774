-- label_agent: changes the labels of a joined agent, and all copies of them. The agent itself does not use them.
-- Returns {OK, the identity}; {SAME, the identity}; {NOT_FOUND}; {REVOKED}; {LOCAL}: it is a server's own agent;
--         {FULL}: it would have too many
local Machines = require 'stage5_ops.agents.ownership.scripts.machines'
local Queue = require 'lib.queue'

-- `to_set` has labels and `to_remove` has names, both as JSON. `expiries` is joined:leases.
local joined_agents, credentials, _, _, lease, _, seen_agents, _, expiries, boots = unpack(KEYS, 8, 17)
local agent, to_set, to_remove, most_labels = unpack(ARGV, 3, 6)

local credential = redis.call('HGET', joined_agents, agent)
local before = credential and redis.call('HGET', credentials, credential)
local identity = decoded(before)
if not identity.labels then
  return { 'NOT_FOUND' }
elseif identity.revokedAt then
  return { 'REVOKED' }
elseif identity.token == '' then
  return { 'LOCAL' }
end

local labels, changed, count = decoded(identity.labels), false, 0
for name, value in pairs(decoded(to_set)) do
  changed, labels[name] = changed or labels[name] ~= value, value
end
local gains = changed
for _, name in ipairs(decoded(to_remove)) do
  changed, labels[name] = changed or labels[name] ~= nil, nil
end
for _ in pairs(labels) do
  count = count + 1
end
if not changed then
  return { 'SAME', before }
elseif count > tonumber(most_labels) then
  return { 'FULL' }
end

local function with_member(json, name, value)
  local object = decoded(json)
  object[name] = value
  return cjson.encode(object)
end

local text = count > 0 and cjson.encode(labels) or '{}'
local after = with_member(before, 'labels', text)
redis.call('HSET', credentials, credential, after)
if gains then
  Machines.ask_guests_again(agent)
end
local joined, info = hmget(lease, 'joined', 'info')
if joined then
  redis.call('HSET', lease, 'labels', text, 'info', with_member(info, 'labels', labels))
end
local seen = redis.call('HGET', seen_agents, agent)
if seen then
  redis.call('HSET', seen_agents, agent, with_member(seen, 'labels', text))
end
local boot, expiry = redis.call('HGET', boots, agent), redis.call('ZSCORE', expiries, agent)
if boot and expiry then
  redis.call('HSET', boots, agent, with_member(boot, 'info', with_member(decoded(boot).info, 'labels', labels)))
  -- Schedulers read an agent again when its score has changed.
  redis.call('ZADD', expiries, expiry + 1, agent)
  Queue.send_wakeup('bell:pending')
end
return { 'OK', after }
