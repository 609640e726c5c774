-- append_value: appends a piece to a large value that an agent uploads. `report` moves the value to its task.
-- Returns how many bytes are stored. A piece that does not follow them is ignored.
local Clock = require 'lib.clock'

-- `upload` is value:<taskId>:<attempt>, and `sha256` is that of the whole value.
local upload = KEYS[8]
local sha256, offset, piece, keep_ms = unpack(ARGV, 3, 6)

local digest, data = hmget(upload, 'sha256', 'data')
if digest ~= sha256 then
  redis.call('DEL', upload)
  data = ''
end
if #data == tonumber(offset) then
  data = data .. piece
  redis.call('HSET', upload, 'sha256', sha256, 'data', data)
  Clock.delete_after(upload, tonumber(keep_ms))
end
return #data
