-- The owners and guests of machines (common/features/stage5/teams/projects.py). `stored` is an entry of agents:projects.
local HandBack = require 'stage5_ops.base.store.scripts.hand_back'
local Queue = require 'lib.queue'
local Time = require 'lib.time'
local Used = require 'stage5_ops.base.store.scripts.used'

-- Returns the owner of a machine.
local function owner_in(stored)
  return decoded(stored).owner or 'default'
end

-- Returns whether a machine belongs to another project than this one.
local function is_guest(stored, project)
  return owner_in(stored) ~= (project or 'default')
end

-- Returns 'owner' or 'guest' if the agent with this lease may run the tasks of a project, and otherwise a false value.
local function machine_role(stored, lease, project)
  local joined, known = hmget(lease, 'joined', 'fields')
  project = project or 'default'
  if project == owner_in(stored) then
    -- Only a joined agent has proved its name, so no direct one gets the tasks of a project.
    return (joined or project == 'default') and 'owner'
  end
  for _, guest in ipairs(decoded(stored).guests or {}) do
    if guest == project then
      return joined and string.find(',' .. (known or '') .. ',', ',guests,', 1, true) and 'guest'
    end
  end
end

-- Returns an assigned task to the queue, because the loan of its machine has ended.
local function take_back_from_lender(id, in_flight)
  if HandBack.take_back(id, in_flight, 'HANDED_BACK') then
    Queue.add_ready(space .. 'queue:pending', space .. 'bell:pending', id, hmget(space .. 'task:' .. id, 'priority'))
  end
end

-- Stores who may use a machine. Empty lists are left out, because cjson would write them as objects.
local function set_ownership(agent, owner, guests, offered)
  if owner == 'default' and #guests + #offered == 0 then
    redis.call('HDEL', space .. 'agents:projects', agent)
  else
    redis.call('HSET', space .. 'agents:projects', agent,
      cjson.encode({ owner = owner, guests = guests[1] and guests, offered = offered[1] and offered }))
  end
  if Used.has_project_indexes() then
    -- Only the history checker reads this log.
    local log = space .. 'agents:projects:log'
    redis.call('RPUSH', log, cjson.encode({ at = Time.stamp, agent = agent, owner = owner, guests = guests[1] and guests }))
    redis.call('LTRIM', log, -10000, -1)
  end
end

-- Turns the loans of a machine back into offers. With new labels, it would get tasks and secrets of its guests that
-- they have not agreed to.
local function ask_guests_again(agent)
  local machine = decoded(redis.call('HGET', space .. 'agents:projects', agent))
  if machine.guests then
    for _, project in ipairs(machine.offered or {}) do
      table.insert(machine.guests, project)
    end
    set_ownership(agent, machine.owner, {}, machine.guests)
  end
end

return {
  owner_in = owner_in, is_guest = is_guest, machine_role = machine_role, take_back_from_lender = take_back_from_lender,
  set_ownership = set_ownership, ask_guests_again = ask_guests_again,
}
