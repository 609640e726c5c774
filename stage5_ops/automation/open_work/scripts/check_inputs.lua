-- check_inputs: stores which input each of some pieces lacks. If it lacks none, the start that has waited is due again.
-- Returns OK; STALE_STATE: the follower was changed
local Inputs = require 'stage5_ops.automation.open_work.scripts.inputs'
local Records = require 'stage5_ops.automation.open_work.scripts.records'
local Shared = require 'shared'
local Time = require 'lib.time'

-- Each check has the `id` and the `inputChanges` of a record as the caller has read it. If an input is missing, it has
-- `waitsFor`, and can have `againAt`: when that changes by itself (ms).
local job, checks = ARGV[3], decoded(ARGV[5])
local to_check = Records.key_of(job, 'to-check')
-- A start can be dropped, and a run deleted, without a change of the record.
local WHILE_STARTING_MS, WHILE_RUNNING_MS = 10000, 60000
local IS_REDONE = { open = 'open', running = 'running' }
local WILL_COME = { open = true, running = true, later = true }

local function make_due(record)
  local member, ended = record.wanted.member, decoded(record.wanted.ended)
  -- A pause or a restore is judged by this time.
  ended.at = Time.stamp
  redis.call('HSET', space .. 'after:ends', member, cjson.encode(ended))
  redis.call('ZADD', space .. 'after:due', Time.now_text, member)
  record.wanted, record.dueStart = nil, member
end

-- Returns all of a check's result that matters to the record's own followers.
local function as_input(record)
  return tostring(record.isBlocked) .. ((record.waitsFor or {}).state or '') .. ' ' .. (record.inputRedone or '')
end

local function apply(record, check)
  local before = as_input(record)
  local is_running = Records.running(job, record.id)[1] ~= nil
  record.waitsFor = not (is_running or Records.is_settled(record)) and check.waitsFor or nil
  record.inputRedone = record.state == 'done' and IS_REDONE[(check.waitsFor or {}).state or ''] or nil
  if record.dueStart and not redis.call('ZSCORE', space .. 'after:due', record.dueStart) then
    record.dueStart = nil
  end
  if record.wanted and (record.state == 'closed' or not Inputs.needs_start(record, record.wanted.made)) then
    record.wanted = nil
  elseif record.wanted and not (check.waitsFor or is_running) then
    make_due(record)
  end
  local state = (record.waitsFor or {}).state
  local is_expected = state and (WILL_COME[state] or record.wanted and not record.owed)
  record.isBlocked = Inputs.may_be_blocked(record) and (is_running or record.dueStart or is_expected) and true or nil
  Records.write(record)
  if as_input(record) ~= before then
    Records.note_change(job, record.id)
  end
  if record.isBlocked and (record.dueStart or is_running) then
    return Time.now + (is_running and WHILE_RUNNING_MS or WHILE_STARTING_MS)
  end
  return (record.isBlocked or record.wanted) and check.againAt
end

if not Shared.is_current() then
  return 'STALE_STATE'
end
for _, check in ipairs(checks) do
  local record = Records.read(job, check.id)
  if not record or record.inputChanges == check.inputChanges then
    local again_at = record and apply(record, check)
    redis.call(again_at and 'ZADD' or 'ZREM', to_check, unpack(again_at and { again_at, check.id } or { check.id }))
  end
end
return 'OK'
