-- assign: the leading scheduler gives ready tasks to agents. PENDING -> SCHEDULED, attempt + 1.
-- KEYS    8 leader:epoch  9 queue:pending  10 agents:drained  11 agents:quarantined  12 agents:known
--         then per task: hash, history, the agent's lease, the agent's list of tasks
-- ARGV    3 epoch
--         then per task: id, agent, boot, how many tasks the agent may have, the reason as JSON or '', its id as JSON or ''
-- Returns per task {answer, attempt}
--         OK           assigned
--         SAME         it is assigned to this boot already
--         FENCED       the epoch is old, or another boot has the lease
--         FULL         the agent, or the task's project, has as many tasks as it may have
--         SHUT         the agent is drained or in quarantine, the task's project may not use it, or the system is on hold
--         STALE_STATE  the task is not ready any more, or waits for a limit or for stage 5
--         TERMINAL     the task has ended, or has just missed its start deadline
--         NOT_FOUND
local stale_term = fenced(KEYS[8], ARGV[3])
local stopped = stage5.on_hold()
local answers = {}
local k = 13

-- Read the agent's state once for all its tasks, because only this script changes it meanwhile.
local known = {}
local function look_at(agent, lease, held)
  known[agent] = known[agent] or {
    boot = redis.call('HGET', lease, 'boot'),
    shut = stopped or redis.call('SISMEMBER', KEYS[10], agent) == 1 or quarantined(KEYS[11], agent),
    holds = redis.call('ZCARD', held),
    projects = redis.call('HGET', space .. 'agents:projects', agent),
  }
  return known[agent]
end

local function assign(task, history, lease, held, id, agent, boot, limit, why, why_id)
  if stale_term then
    return { 'FENCED', 0 }
  end
  local found = fields(task, 'status', 'attempt', 'agent', 'boot', 'taskId', 'startedAt', 'expiresAt', 'waiting', 'limits',
    'watches', 'unapproved', 'job', 'unresolved', 'group', 'project', 'ancestry')
  local status, attempt = found[1], tonumber(last_attempt(id, found[5], found[2]))
  if not attempt then
    forget_id(KEYS[9], id)
    return { 'NOT_FOUND', 0 }
  end
  if status ~= 'PENDING' then
    -- The queue is only a hint. Wrong entries are removed, or they would be returned again and again.
    redis.call('ZREM', KEYS[9], id)
  end
  local given = look_at(agent, lease, held)
  if final[status] then
    return { 'TERMINAL', attempt }
  elseif status == 'SCHEDULED' and found[3] == agent and found[4] == boot then
    return { 'SAME', attempt }
  elseif status ~= 'PENDING' then
    return { 'STALE_STATE', attempt }
  elseif given.boot ~= boot then
    return { 'FENCED', attempt }
  elseif given.shut or (given.projects or found[15]) and not stage5.machine_role(given.projects, lease, found[15]) then
    return { 'SHUT', attempt }
  elseif given.holds >= tonumber(limit) or stage5.at_max_running(stage5.project_of_task(id)) then
    return { 'FULL', attempt }
  end
  local its_turn = found[9] and redis.call('ZSCORE', KEYS[9], id)
  if redis.call('ZREM', KEYS[9], id) == 0 or stage5.keeps_waiting(id, found[11], not found[6] and found[12]) then
    return { 'STALE_STATE', attempt }
  elseif stage5.leave_to_cancel(id, found[16]) or found[14] and stage5.lacks_group_place(task, id, found[14]) then
    return { 'STALE_STATE', attempt }
  elseif found[13] then
    stage5.wait_for_server(id)
    return { 'STALE_STATE', attempt }
  elseif too_late(found[6], found[7]) then
    expire(id, task, history, status, attempt, found[7])
    return { 'TERMINAL', attempt }
  elseif found[9] and not take_places(task, id, found[9], its_turn) then
    return { 'STALE_STATE', attempt }
  end
  attempt = next_attempt(found[2])
  move(id, task, 'PENDING', 'SCHEDULED', 'attempt', attempt, 'agent', agent, 'boot', boot, 'epoch', ARGV[3])
  given.holds = given.holds + hold(held, id)
  if found[10] then
    wake(id, task, found[10])
  end
  if not given.noted then
    -- Only the tasks of known agents are taken back if the agent is lost.
    redis.call('SADD', KEYS[12], agent)
    given.noted = true
  end
  if found[8] then
    redis.call('HDEL', task, 'waiting', 'waitingIds')
  end
  redis.call('RPUSH', history, entry('assign', 'PENDING', 'SCHEDULED', attempt, where_of(agent, boot)
    .. ',"epoch":' .. (ARGV[3] ~= '' and ARGV[3] or 0) .. (why ~= '' and ',"why":' .. why or '')
    .. (why_id ~= '' and ',"whyId":' .. why_id or '')))
  return { 'OK', tonumber(attempt) }
end

for at = 4, #ARGV, 6 do
  answers[#answers + 1] = assign(KEYS[k], KEYS[k + 1], KEYS[k + 2], KEYS[k + 3], unpack(ARGV, at, at + 5))
  k = k + 4
end
return answers
