-- ask_for_rules: lists each separate schedule with its job, and notes which of these jobs and schedules need a rule.
-- Returns OK
local Changes = require 'stage5_ops.automation.open_work.scripts.changes'
local Records = require 'stage5_ops.automation.open_work.scripts.records'
local Tools = require 'lib.tools'

local ids = { unpack(ARGV, 3) }

local function has_rule(id)
  return hmget(Records.key_of(id), 'rule')
end

Tools.allow_when_full()
for _, id in ipairs(ids) do
  local spec = hmget(space .. 'schedule:' .. id, 'spec')
  local job = decoded(spec).job
  if spec and not has_rule(type(job) == 'string' and job or id) then
    Changes.note_schedule(id, nil, spec)
  end
  local is_known = hmget(space .. 'job:' .. id, 'digest') or hmget(space .. 'works:dated', id)
  if is_known and not has_rule(id) then
    Changes.note_definition(id)
  end
end
return 'OK'
