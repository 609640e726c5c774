-- share_values: stores values that many tasks of a workflow get. They are deleted when the workflow leaves Redis, so
-- nothing is stored if it has left already.
-- Returns nothing
local Nesting = require 'stage5_ops.base.store.scripts.nesting'

local workflow, values = unpack(KEYS, 8, 9)
local name, env_json, kwargs_json, task_id = unpack(ARGV, 3, 6) -- `task_id` is one of the tasks that get them.

if redis.call('HEXISTS', workflow, 'spec') == 1 then
  redis.call('HSETNX', values, name .. ':env', env_json)
  redis.call('HSETNX', values, name .. ':kwargs', kwargs_json)
  -- Such tasks take long to start, so their outermost run takes turns with other work (`lane_of`).
  local nesting = Nesting.nesting_of(task_id)
  if nesting and redis.call('EXISTS', nesting.key) == 1 then
    redis.call('HSET', nesting.key, 'sharesValues', 1)
  end
end
