-- Steps with `onEach: {reached: STEP}`. Each of their tasks has the id of STEP's task for the same machine in `reached`.
-- With `when: failure` such a task is a rollback: once it has begun, the work of that other task counts as undone.
local Beginnings = require 'stage5.beginnings'
local Warnings = require 'stage5.warnings'

-- Returns the id of the task that this one has rolled back, wholly or in part; or a false value.
local function undone_by(task)
  local reached, when = fields(task, 'reached', 'when')
  return reached and when == 'failure' and Beginnings.ever_began(task) and reached
end

-- Called with each task that a retry repeats because of a rollback. It gets a new child run, and if it is a rollback
-- itself, it has not undone the new attempt.
local function start_afresh(task)
  redis.call('HDEL', task, 'child', 'childRound')
  if undone_by(task) then
    redis.call('HDEL', task, 'began')
  end
end

-- Returns whether a task with `when: failure` has begun in the child run of a machine. Only a new child run can follow.
local function undoes_its_run(task, workflow)
  return workflow and fields(space .. 'workflow:' .. workflow, 'machine') and Beginnings.ever_began(task)
end

-- Returns the machine of a task of an `onEach` step, and that step's name; or nothing.
local each_by_run = {}
local function machine_and_step(id, workflow)
  each_by_run[workflow] = each_by_run[workflow] or decoded(fields(space .. 'workflow:' .. workflow, 'each'))
  local step, number = string.match(string.sub(id, #workflow + 2), '^(.*)%.(%d+)$')
  local chosen = step and each_by_run[workflow][step]
  return chosen and chosen.agents[tonumber(number) + 1], step
end

-- Returns the ids of these tasks and of all that they need, directly or not.
local function with_all_needs(ids)
  local found, seen, at = { unpack(ids) }, {}, 1
  while found[at] do
    local needs = fields(space .. 'task:' .. found[at], 'needs') or ''
    for _, need in ipairs(seen[needs] and {} or decoded(needs)) do
      found[#found + 1], seen[need] = not seen[need] and need or nil, true
    end
    seen[needs], at = true, at + 1
  end
  return found
end

-- Called with the reopened followers of a retry. Looks for rollbacks with `onEach` but without `reached` that had begun.
-- Warns of their machines on which earlier tasks stay SUCCESS. A machine whose child run would go on gets a new one.
local function check_plain_rollbacks(followers)
  local rollbacks, by_step = {}, {}
  for _, follower in ipairs(followers) do
    local id = follower[1]
    local when, reached, began, workflow = fields(space .. 'task:' .. id, 'when', 'reached', 'began', 'workflow')
    if when == 'failure' and began and not reached and machine_and_step(id, workflow) then
      local machine, step = machine_and_step(id, workflow)
      local name = workflow .. '.' .. step
      if not by_step[name] then
        by_step[name] = { workflow = workflow, step = step, ids = {}, on = {} }
        table.insert(rollbacks, by_step[name])
      end
      table.insert(by_step[name].ids, id)
      by_step[name].on[machine] = true
    end
  end
  for _, rollback in ipairs(rollbacks) do
    local kept, named = {}, {}
    for _, id in ipairs(with_all_needs(rollback.ids)) do
      local machine = machine_and_step(id, rollback.workflow)
      local status, phase = unpack(rollback.on[machine or ''] and { fields(space .. 'task:' .. id, 'status', 'unresolved') } or {}, 1, 2)
      if status == 'SUCCESS' and not named[machine] then
        kept[#kept + 1], named[machine] = machine, true
      elseif status == 'PENDING' and phase ~= 'open' then
        start_afresh(space .. 'task:' .. id)
      end
    end
    if kept[1] then
      -- Older processes can show only the `message`.
      Warnings.add_warnings(space .. 'workflow:' .. rollback.workflow, '{"kind":"rolled-back","step":' .. cjson.encode(rollback.step)
        .. ',"machines":' .. cjson.encode(kept) .. ',"message":"a retry did not redo machines that were rolled back"}\n')
    end
  end
end

return {
  undone_by = undone_by, start_afresh = start_afresh, undoes_its_run = undoes_its_run,
  check_plain_rollbacks = check_plain_rollbacks,
}
