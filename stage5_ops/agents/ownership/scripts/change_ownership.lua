-- change_ownership: gives a joined machine to a project, or changes a loan. Repeating it changes nothing.
-- Returns OK; SAME; NOT_FOUND: the machine, or with `accept` the offer; DIRECT, LOCAL, REVOKED: the agent is;
--         BUSY: it has tasks; NO_PROJECT; OWNER: the guest owns it; FULL: it has too many loans
local Machines = require 'stage5_ops.agents.ownership.scripts.machines'

-- `ownerships` is agents:projects.
local ownerships, projects, joined_agents, credentials, known_agents, in_flight = unpack(KEYS, 8, 13)
-- `verb` is give, check (whether it can be given), offer, accept or end. `project` is the new owner, or the guest.
local agent, verb, project, most_loans = unpack(ARGV, 3, 6)

local machine = decoded(redis.call('HGET', ownerships, agent))
local owner, guests, offered = machine.owner or 'default', machine.guests or {}, machine.offered or {}
local identity = decoded(redis.call('HGET', credentials, redis.call('HGET', joined_agents, agent) or ''))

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
  redis.call('HDEL', ownerships, agent)
elseif verb ~= 'offer' and project ~= 'default' and redis.call('HEXISTS', projects, project) == 0 then
  return 'NO_PROJECT'
elseif verb == 'accept' then
  if not was_offered then
    return was_guest and 'SAME' or 'NOT_FOUND'
  end
  table.insert(guests, project)
elseif not identity.agent then
  return redis.call('SISMEMBER', known_agents, agent) == 1 and 'DIRECT' or 'NOT_FOUND'
elseif verb == 'offer' then
  local refusal = (was_guest or was_offered) and 'SAME' or project == owner and 'OWNER'
    or identity.revokedAt and 'REVOKED' or #guests + #offered >= tonumber(most_loans) and 'FULL'
  if refusal then
    return refusal
  end
  table.insert(offered, project)
else
  -- The new owner's tasks could read the secrets of those that still run.
  local answer = verb == 'give' and project == owner and 'SAME' or identity.token == '' and 'LOCAL'
    or not identity.revokedAt and redis.call('EXISTS', in_flight) == 1 and 'BUSY' or verb == 'check' and 'OK'
  if answer then
    return answer
  end
  -- The guests have trusted the earlier owner, so their loans end.
  owner, guests, offered = project, {}, {}
end
Machines.set_ownership(agent, owner, guests, offered)
return 'OK'
