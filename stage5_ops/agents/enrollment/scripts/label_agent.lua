-- label_agent: changes the labels of a joined agent, and all copies of them. The agent itself does not use them.
-- KEYS    8-15 as in `join`  16 joined:leases  17 joined:boots
-- ARGV    3 agent  4 the labels to set as JSON  5 the names of those to remove as JSON  6 how many an agent may have
-- Returns {OK, the identity}; {SAME, the identity}; {NOT_FOUND}; {REVOKED}; {LOCAL}: it is a server's own agent;
--         {FULL}: it would have too many
local Machines = require 'stage5.machines'
local Queue = require 'lib.queue'

local agent = ARGV[3]
local credential = redis.call('HGET', KEYS[8], agent)
local before = credential and redis.call('HGET', KEYS[9], credential)
local identity = decoded(before)
if not identity.labels then
  return { 'NOT_FOUND' }
elseif identity.revokedAt then
  return { 'REVOKED' }
elseif identity.token == '' then
  return { 'LOCAL' }
end

local labels, changed, count = decoded(identity.labels), false, 0
for name, value in pairs(decoded(ARGV[4])) do
  changed, labels[name] = changed or labels[name] ~= value, value
end
local gains = changed
for _, name in ipairs(decoded(ARGV[5])) do
  changed, labels[name] = changed or labels[name] ~= nil, nil
end
for _ in pairs(labels) do
  count = count + 1
end
if not changed then
  return { 'SAME', before }
elseif count > tonumber(ARGV[6]) then
  return { 'FULL' }
end

local function with_member(json, name, value)
  local object = decoded(json)
  object[name] = value
  return cjson.encode(object)
end

local text = count > 0 and cjson.encode(labels) or '{}'
local after = with_member(before, 'labels', text)
redis.call('HSET', KEYS[9], credential, after)
if gains then
  Machines.ask_guests_again(agent)
end
local joined, info = fields(KEYS[12], 'joined', 'info')
if joined then
  redis.call('HSET', KEYS[12], 'labels', text, 'info', with_member(info, 'labels', labels))
end
local seen = redis.call('HGET', KEYS[14], agent)
if seen then
  redis.call('HSET', KEYS[14], agent, with_member(seen, 'labels', text))
end
local boot, expiry = redis.call('HGET', KEYS[17], agent), redis.call('ZSCORE', KEYS[16], agent)
if boot and expiry then
  redis.call('HSET', KEYS[17], agent, with_member(boot, 'info', with_member(decoded(boot).info, 'labels', labels)))
  -- Schedulers read an agent again when its score has changed.
  redis.call('ZADD', KEYS[16], expiry + 1, agent)
  Queue.ring('bell:pending')
end
return { 'OK', after }
