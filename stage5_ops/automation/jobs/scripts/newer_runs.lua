-- Warns a run that works on a machine of an `onEach` step after a newer run of its job has worked there.
-- job:<id>:machines has the newest run for each machine: its number, and the id of its outermost run.
-- job:<id>:followed has the same for the runs that a follower has followed.
local Nesting = require 'stage5_ops.base.store.scripts.nesting'
local Rollbacks = require 'stage5_ops.automation.reruns.scripts.rollbacks'
local Time = require 'lib.time'
local Warnings = require 'stage5_ops.base.store.scripts.warnings'

-- A run has one warning for each newer run. It lists no machines as long as it is only about to reach them.
local function warn(run, newer, machine)
  local head, known = '{"kind":"newer-run","newer":' .. cjson.encode(newer), hmget(run, 'warnings') or ''
  local at = string.find(known, head, 1, true)
  local line = at and string.match(known, '[^\n]*\n', at)
  local machines = decoded(line).machines or {}
  if line then
    if not machine or string.find(cjson.encode(machines), cjson.encode(machine), 1, true) then
      return
    end
    redis.call('HSET', run, 'warnings', string.sub(known, 1, at - 1) .. string.sub(known, at + #line))
  end
  machines[#machines + 1] = machine
  Warnings.add_warnings(run, head .. (machine and ',"machines":' .. cjson.encode(machines) or '')
    .. ',"message":"it may have replaced the release of a newer run"}\n')
end

-- Returns the name of a newer run that has worked on a machine, or on any without one. `order` has the `job` and the
-- `number` to compare, the `key` of the hash with the newest ones, and the `prefix` of its fields.
-- With `works`, the run works there now. Child runs of the same outermost run don't count as newer.
local function newer_in(order, outermost, machine, works)
  local field, own, newest, newer = order.prefix .. (machine or ''), order.number, 0, nil
  local entries = machine and { field, hmget(order.key, field) } or redis.call('HGETALL', order.key)
  for at = 1, #entries, 2 do
    local number, around = string.match(entries[at + 1] or '', '^(%d+) (.*)$')
    if number and string.sub(entries[at], 1, #field) == field then
      newest = math.max(newest, tonumber(number))
      newer = tonumber(number) > tonumber(own) and around ~= outermost and order.job .. '#' .. number or newer
    end
  end
  if works and newest < tonumber(own) then
    redis.call('HSET', order.key, field, own .. ' ' .. outermost)
  end
  return newer
end

-- A run has a rank among the runs of its job. A follower also has that of the run at the start of its chain.
local function orders_of(run)
  local job, number, first, followed = hmget(run, 'job', 'jobNumber', 'followsFirst', 'followsName')
  if not job then
    return {}
  end
  local key = space .. 'job:' .. job
  local first_job, first_number = string.match(first or followed or '', '^(.+)#(%d+)$')
  return { { job = job, number = number or '0', key = key .. ':machines', prefix = '' },
    first_job and { job = first_job, number = first_number, key = key .. ':followed', prefix = first_job .. ' ' } }
end

-- Compares the runs around a task with the newest ones; see `newer_in`.
local function compare(id, machine, works)
  local runs, counts, newer = Nesting.runs_around(id), not machine, nil
  local outermost = runs[#runs]
  for _, run in ipairs(runs) do
    counts = counts or Rollbacks.machine_and_step(run.step, run.id) == machine
    if counts and works then
      redis.call('HSETNX', run.key, 'onMachinesSince', Time.stamp)
    end
    for _, order in ipairs(counts and orders_of(run.key) or {}) do
      newer = newer_in(order, outermost.id, machine, works) or newer
    end
  end
  if newer then
    warn(outermost.key, newer, works and machine or nil)
  end
end

-- Called at the start of an attempt, and at its end, because a newer run can overtake it.
local function on_work(id, agent)
  compare(id, agent, true)
end

-- Gives the warning in advance, for those who retry or approve. A step with a child run may reach any machine.
local function warn_ahead(task)
  local machine = Rollbacks.machine_and_step(task.id, task.workflow)
  if machine or hmget(task.key, 'child') then
    compare(task.id, machine)
  end
end

return { on_work = on_work, warn_ahead = warn_ahead }
