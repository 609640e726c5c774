-- share_values: stores values that many tasks of a workflow get. They are deleted when the workflow leaves Redis, so
-- nothing is stored if it has left already.
-- KEYS    8 the workflow's hash  9 its shared values
-- ARGV    3 the name of these values  4 their part of `env` and 5 of `kwargs`, as JSON  6 the id of one of the tasks
-- Returns nothing
local Nesting = require 'stage5.nesting'

if redis.call('HEXISTS', KEYS[8], 'spec') == 1 then
  redis.call('HSETNX', KEYS[9], ARGV[3] .. ':env', ARGV[4])
  redis.call('HSETNX', KEYS[9], ARGV[3] .. ':kwargs', ARGV[5])
  -- Such tasks take long to start, so their outermost run takes turns with other work (`lane_of`).
  local nesting = Nesting.nesting_of(ARGV[6])
  if nesting and redis.call('EXISTS', nesting.key) == 1 then
    redis.call('HSET', nesting.key, 'sharesValues', 1)
  end
end
