-- release_limit: frees places under a limit that are held by tasks which no agent has. The next waiting tasks become
-- ready.
-- KEYS  8 the limit, then per task: hash
-- ARGV  per task, from 3 on: id
-- Returns how many places were taken back.
local Limits = require 'lib.limits'
local Status = require 'lib.status'

local freed = 0
for at = 3, #ARGV do
  local status = fields(KEYS[at + 6], 'status')
  if not status or Status.final[status] or status == 'PENDING' then
    freed = freed + redis.call('SREM', KEYS[8], ARGV[at])
  end
end
for _ = 1, freed do
  Limits.next_in_limit(KEYS[8])
end
return freed
