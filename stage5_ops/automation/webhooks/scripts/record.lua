-- record: puts a delivery first in a list. One with the same `key` is replaced and counted, so copies displace nothing.
-- KEYS    8 hook:<job>:deliveries or hook:<job>:refused
-- ARGV    3 the entry as JSON, with `key` and the id of the `request`  4 how many entries to keep  5 for how long (ms)
-- Returns OK; SAME: this request is recorded already
local Clock = require 'lib.clock'
local Time = require 'lib.time'

local delivery = cjson.decode(ARGV[3])
delivery.at, delivery.count = Time.stamp, 1
for _, text in ipairs(redis.call('LRANGE', KEYS[8], 0, -1)) do
  local readable, old = pcall(cjson.decode, text)
  if readable and type(old) == 'table' and old.key == delivery.key then
    if old.request == delivery.request then
      return 'SAME'
    end
    delivery.count = (tonumber(old.count) or 0) + 1
    redis.call('LREM', KEYS[8], 1, text)
  end
end
redis.call('LPUSH', KEYS[8], cjson.encode(delivery))
redis.call('LTRIM', KEYS[8], 0, tonumber(ARGV[4]) - 1)
Clock.delete_after(KEYS[8], ARGV[5])
return 'OK'
