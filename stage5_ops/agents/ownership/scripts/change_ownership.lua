-- change_ownership: gives a joined machine to a project, or changes a loan. Repeating it changes nothing.
-- KEYS    8 agents:projects  9 projects:all  10 agents:joined  11 agents:credentials  12 agents:known
--         13 the agent's list of tasks
-- ARGV    3 agent  4 give, check (whether it can be given), offer, accept or end  5 the new owner, or the guest
--         6 the most loans of a machine
-- Returns OK; SAME; NOT_FOUND: the machine, or with `accept` the offer; DIRECT, LOCAL, REVOKED: the agent is;
--         BUSY: it has tasks; NO_PROJECT; OWNER: the guest owns it; FULL: it has too many loans
local Machines = require 'stage5.machines'

local agent, verb, project = ARGV[3], ARGV[4], ARGV[5]
local machine = decoded(redis.call('HGET', KEYS[8], agent))
local owner, guests, offered = machine.owner or 'default', machine.guests or {}, machine.offered or {}
local identity = decoded(redis.call('HGET', KEYS[11], redis.call('HGET', KEYS[10], agent) or ''))

local function remove_project(list)
  for at, listed in ipairs(list) do
    if listed == project then
      return table.remove(list, at)
    end
  end
end

local was_guest, was_offered = remove_project(guests), remove_project(offered)
if verb == 'end' then
  if not (was_guest or was_offered) then
    return 'SAME'
  end
  -- A full Redis refuses no write of a script that begins with a deletion, so a loan can end then, too.
  redis.call('HDEL', KEYS[8], agent)
elseif verb ~= 'offer' and project ~= 'default' and redis.call('HEXISTS', KEYS[9], project) == 0 then
  return 'NO_PROJECT'
elseif verb == 'accept' then
  if not was_offered then
    return was_guest and 'SAME' or 'NOT_FOUND'
  end
  table.insert(guests, project)
elseif not identity.agent then
  return redis.call('SISMEMBER', KEYS[12], agent) == 1 and 'DIRECT' or 'NOT_FOUND'
elseif verb == 'offer' then
  local refusal = (was_guest or was_offered) and 'SAME' or project == owner and 'OWNER'
    or identity.revokedAt and 'REVOKED' or #guests + #offered >= tonumber(ARGV[6]) and 'FULL'
  if refusal then
    return refusal
  end
  table.insert(offered, project)
else
  -- The new owner's tasks could read the secrets of those that still run.
  local answer = verb == 'give' and project == owner and 'SAME' or identity.token == '' and 'LOCAL'
    or not identity.revokedAt and redis.call('EXISTS', KEYS[13]) == 1 and 'BUSY' or verb == 'check' and 'OK'
  if answer then
    return answer
  end
  -- The guests have trusted the earlier owner, so their loans end.
  owner, guests, offered = project, {}, {}
end
Machines.set_ownership(agent, owner, guests, offered)
return 'OK'
