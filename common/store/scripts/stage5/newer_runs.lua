-- Warns a run that works on a machine of an `onEach` step after a newer run of its job has worked there.
-- job:<id>:machines has the newest run for each machine: its number, and the id of its outermost run.
local Nesting = require 'stage5.nesting'
local Rollbacks = require 'stage5.rollbacks'
local Time = require 'lib.time'
local Warnings = require 'stage5.warnings'

-- A run has one warning for each newer run. It lists no machines as long as a retry is only about to reach them.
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
  -- Older processes can show only the `message`.
  Warnings.add_warnings(run, head .. (machine and ',"machines":' .. cjson.encode(machines) or '')
    .. ',"message":"it may have replaced the release of a newer run"}\n')
end

-- Compares the runs around a task with the newest ones on a machine, or on all machines without one. With `works`, the
-- task works there now. Child runs of the same outermost run don't count as newer.
local function compare(id, machine, works)
  local runs, counts, newer = Nesting.runs_around(id), not machine, nil
  local outermost = runs[#runs]
  for _, run in ipairs(runs) do
    counts = counts or Rollbacks.machine_and_step(run.step, run.id) == machine
    if counts and works then
      redis.call('HSETNX', run.key, 'onMachinesSince', Time.stamp)
    end
    local job = counts and hmget(run.key, 'job')
    if job then
      local key, own, newest = space .. 'job:' .. job .. ':machines', hmget(run.key, 'jobNumber') or '0', 0
      local on_machine = machine and hmget(key, machine) or nil
      for _, entry in ipairs(machine and { on_machine } or redis.call('HVALS', key)) do
        local number, around = string.match(entry, '^(%d+) (.*)$')
        newest = math.max(newest, tonumber(number))
        newer = tonumber(number) > tonumber(own) and around ~= outermost.id and job .. '#' .. number or newer
      end
      if works and newest < tonumber(own) then
        redis.call('HSET', key, machine, own .. ' ' .. outermost.id)
      end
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
local function on_retry(task)
  local machine = Rollbacks.machine_and_step(task.id, task.workflow)
  if machine or hmget(task.key, 'child') then
    compare(task.id, machine)
  end
end

return { on_work = on_work, on_retry = on_retry }
