-- What the store knows about agents besides their leases.
local Time = require 'lib.time'

-- Returns an agent's entry for agents:seen. It outlasts the lease, and shows which tasks wait for an agent that is offline.
local function seen_entry(lease, stopped)
  local host, labels, types, users, untrusted, joined =
    unpack(redis.call('HMGET', lease, 'host', 'labels', 'types', 'users', 'untrusted', 'joined'))
  return cjson.encode({ at = Time.stamp, host = host or '', labels = labels or nil, types = types or nil,
    users = users or nil, untrusted = untrusted or nil, joined = joined or nil, stopped = stopped })
end

-- Returns whether an agent is in quarantine, which means that it gets no new tasks for a while.
local function quarantined(key, agent)
  return (tonumber(redis.call('ZSCORE', key, agent) or 0)) > Time.now
end

-- Returns whether the system was restored from a backup and not resumed yet. Nothing may start then.
local function on_hold()
  return redis.call('EXISTS', space .. 'restore:hold') == 1
end

return { seen_entry = seen_entry, quarantined = quarantined, on_hold = on_hold }
