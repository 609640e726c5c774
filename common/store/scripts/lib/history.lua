-- The entries in a task's history.
local Time = require 'lib.time'

-- Who makes the changes, as JSON. A script that passes somebody's cancel on sets it to that person meanwhile.
local author = { json = cjson.encode(by) }

-- Returns the members of a history entry that name an agent and its boot. Most tasks of a call have the same ones.
local last_agent, last_boot, last_where
local function agent_json(agent, boot)
  if agent ~= last_agent or boot ~= last_boot then
    last_agent, last_boot = agent, boot
    last_where = ',"agent":' .. cjson.encode(agent) .. ',"boot":' .. cjson.encode(boot)
  end
  return last_where
end

-- Returns a history entry as JSON. `detail` is '' or more JSON members, each with a leading comma.
local function entry(verb, before, after, attempt, detail)
  return '{"at":"' .. Time.stamp .. '","verb":"' .. verb .. '","from":"' .. before .. '","to":"' .. after
    .. '","attempt":' .. attempt .. ',"by":' .. author.json .. detail .. '}'
end

-- Returns the history entry for the start of an attempt.
local function start_entry(before, attempt, agent, boot)
  return entry('start', before, 'RUNNING', attempt, agent_json(agent, boot))
end

-- Adds the start of an assigned attempt to its history. The start proves that the dispatch was sent, even if the leader
-- has not stored that yet.
local function record_start(history, before, attempt, agent, boot)
  local started = start_entry('DISPATCHED', attempt, agent, boot)
  if before == 'SCHEDULED' then
    redis.call('RPUSH', history, entry('dispatched', before, 'DISPATCHED', attempt, ''), started)
  else
    redis.call('RPUSH', history, started)
  end
end

return { author = author, agent_json = agent_json, entry = entry, start_entry = start_entry, record_start = record_start }
