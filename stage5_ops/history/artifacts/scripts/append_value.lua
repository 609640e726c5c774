-- append_value: appends a piece to a large value that an agent uploads. `report` moves the value to its task.
-- KEYS    8 value:<taskId>:<attempt>
-- ARGV    3 the SHA-256 of the whole value  4 the offset of the piece  5 the piece  6 how many ms to keep the upload
-- Returns how many bytes are stored. A piece that does not follow them is ignored.
local Clock = require 'lib.clock'

local digest, data = fields(KEYS[8], 'sha256', 'data')
if digest ~= ARGV[3] then
  redis.call('DEL', KEYS[8])
  data = ''
end
if #data == tonumber(ARGV[4]) then
  data = data .. ARGV[5]
  redis.call('HSET', KEYS[8], 'sha256', ARGV[3], 'data', data)
  Clock.delete_after(KEYS[8], tonumber(ARGV[6]))
end
return #data
