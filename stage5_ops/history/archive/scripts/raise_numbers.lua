-- raise_numbers: lets run numbers continue after the archived ones. A restored store can be older than its archive.
local Shared = require 'shared'
local Tools = require 'lib.tools'

local numbers = space .. 'jobs:numbers'
local archive_id, count = ARGV[3], (#ARGV - 3) / 2
local function request(n)
  -- A job's id, and its highest number in the archive.
  return ARGV[2 + 2 * n], ARGV[3 + 2 * n]
end

if not Shared.bound(archive_id) then
  return
end
Tools.allow_when_full()
for n = 1, count do
  local job, highest = request(n)
  if (tonumber(hmget(numbers, job) or 0) or 0) < tonumber(highest) then
    redis.call('HSET', numbers, job, highest)
  end
end
