-- read_tail: reads the live tail of a running attempt. Writes nothing.
-- Returns {the length of the head, the position of the bytes, the bytes, the position after the newest byte};
--         {} if there is no live tail
local LiveTail = require 'lib.live_tail'

local task = KEYS[8]
local attempt, position, most = ARGV[3], tonumber(ARGV[4]), tonumber(ARGV[5])

local status, latest, field = hmget(task, 'status', 'attempt', 'liveTail')
local tail = status == 'RUNNING' and latest == attempt and LiveTail.parse_tail(task, field, attempt)
if not tail then
  return {}
end
local start, data = LiveTail.read_ring(tail, position, most)
return { tail.head, start, data, tail.stop }
