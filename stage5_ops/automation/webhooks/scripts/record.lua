-- record: puts a delivery first in a list. One with the same `key` is replaced and counted, so copies displace nothing.
-- Returns OK; SAME: this request is recorded already
local Clock = require 'lib.clock'
local Time = require 'lib.time'

-- `list` is hook:<job>:deliveries or hook:<job>:refused. `json` is the entry, with `key` and the id of the `request`.
local list = KEYS[8]
local json, most, kept_ms = unpack(ARGV, 3, 5)

local delivery = cjson.decode(json)
delivery.at, delivery.count = Time.stamp, 1
for _, text in ipairs(redis.call('LRANGE', list, 0, -1)) do
  local readable, old = pcall(cjson.decode, text)
  if readable and type(old) == 'table' and old.key == delivery.key then
    if old.request == delivery.request then
      return 'SAME'
    end
    delivery.count = (tonumber(old.count) or 0) + 1
    redis.call('LREM', list, 1, text)
  end
end
redis.call('LPUSH', list, cjson.encode(delivery))
redis.call('LTRIM', list, 0, tonumber(most) - 1)
Clock.delete_after(list, kept_ms)
return 'OK'
