-- start: the start gate. An agent runs a task only after this returns OK, and runs the content returned here.
-- SCHEDULED, DISPATCHED -> RUNNING.
-- KEYS    8 the agent's lease  9 the agent's list of tasks
--         then per task: hash, history
-- ARGV    3 agent  4 boot  5 about how many bytes of steps with values to return; '' for answers without hashes
--         then per task: id, attempt
-- Returns per task {answer, hash as a flat list}; the hash only with OK and SAME, and with `guest` on a lent machine
--         OK; SAME: granted to this boot before; FENCED: another boot has the lease or the task; STALE_ATTEMPT;
--         STALE_STATE: also while stage 5 holds it back; TERMINAL: it has ended, or has just missed its start deadline;
--         NOT_FOUND; FULL: this answer has no room for it, so ask again
local agent, boot, room = ARGV[3], ARGV[4], tonumber(ARGV[5])
local leased = redis.call('HGET', KEYS[8], 'boot') == boot
local stopped = stage5.on_hold()
local projects = redis.call('HGET', space .. 'agents:projects', agent)
local answers = {}
local k, any_started = 10, false

local function is_guest(project)
  return (projects or project) and stage5.owner_in(projects) ~= (project or 'default')
end

local function start(task, history, id, attempt)
  local found = fields(task, 'status', 'attempt', 'agent', 'boot', 'startedAt', 'expiresAt', 'onAgentLost', 'watches',
    'unapproved', 'workflow', 'job', 'project')
  local status, its_attempt, its_agent, its_boot = found[1], found[2], found[3], found[4]
  if not status then
    return 'NOT_FOUND'
  elseif final[status] then
    return 'TERMINAL'
  elseif its_attempt ~= attempt then
    return 'STALE_ATTEMPT'
  elseif its_agent ~= agent or its_boot ~= boot or not leased then
    return 'FENCED'
  elseif room and room <= 0 then
    return 'FULL'
  elseif status == 'RUNNING' then
    return 'SAME', found[7], found[10], is_guest(found[12])
  elseif stopped or found[9] or status ~= 'SCHEDULED' and status ~= 'DISPATCHED' then
    return 'STALE_STATE'
  elseif too_late(found[5], found[6]) then
    let_go(KEYS[9], id)
    expire(id, task, history, status, attempt, found[6])
    return 'TERMINAL'
  end
  if is_guest(found[12]) and not stage5.machine_role(projects, KEYS[8], found[12]) then
    stage5.take_back_from_lender(id, KEYS[9])
    return 'STALE_STATE'
  elseif found[11] and stage5.uses_approvals() and stage5.take_back_for_approval(id, KEYS[9]) then
    return 'STALE_STATE'
  end
  if tonumber(attempt) > 1 then
    forget_result(task)
  end
  move(id, task, status, 'RUNNING', 'startedAt', stamp)
  record_start(history, status, attempt, agent, boot)
  if found[8] then
    wake(id, task, found[8])
  end
  return 'OK', found[7], found[10], is_guest(found[12])
end

for at = 6, #ARGV, 2 do
  local answer, on_lost, workflow, guest = start(KEYS[k], KEYS[k + 1], ARGV[at], ARGV[at + 1])
  any_started = any_started or answer == 'OK'
  local with_hash = room and (answer == 'OK' or answer == 'SAME')
  stage5.on_start(KEYS[k], agent, on_lost)
  answers[#answers + 1] = { answer, with_hash and redis.call('HGETALL', KEYS[k]) or {} }
  if with_hash and guest then
    table.insert(answers[#answers][2], 'guest')
    table.insert(answers[#answers][2], '1')
  end
  if with_hash and workflow then
    room = room - stage5.size_with_values(answers[#answers][2])
  end
  k = k + 2
end
if any_started then
  -- Stage 5 reports agents that start nothing while tasks wait for them.
  redis.call('HSET', KEYS[8], 'lastStart', now)
end
return answers
