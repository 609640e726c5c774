-- raise_numbers: lets jobs count on after their archived runs. A restored store can be older than its archive.
-- ARGV    from 4 on: a job's id, its highest number in the archive, ...
local Shared = require 'shared'

if not Shared.bound() then
  return
end
for at = 4, #ARGV, 2 do
  if (tonumber(fields(space .. 'jobs:numbers', ARGV[at]) or 0) or 0) < tonumber(ARGV[at + 1]) then
    redis.call('HSET', space .. 'jobs:numbers', ARGV[at], ARGV[at + 1])
  end
end
