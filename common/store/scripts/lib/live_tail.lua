-- The live tail: the newest output of a running attempt whose head is full (decision 5).
-- It is a ring in the string task:<id>:tail, and addressed by positions in all bytes that the attempt has printed.
-- The task's field `liveTail` has the attempt, the length of the head, the size of the ring, the position after the
-- last gap, and the position after the newest byte.

-- Returns the tail that this value of `liveTail` describes, or nothing if it is not that of this attempt.
local function parse_tail(task_key, field, attempt)
  local of, head, size, base, stop = string.match(field or '', '^(%d+) (%d+) (%d+) (%d+) (%d+)$')
  if of and of == attempt then
    return {
      key = task_key .. ':tail', head = tonumber(head), size = tonumber(size), base = tonumber(base), stop = tonumber(stop),
    }
  end
end

-- Returns the first position from `position` on that the ring still has, and up to `most` bytes from there.
local function read_ring(tail, position, most)
  local start = math.max(position, tail.base, tail.stop - tail.size)
  local length = math.min(most, tail.stop - start)
  if length <= 0 then
    return start, ''
  end
  local at = (start - tail.head) % tail.size
  local data = redis.call('GETRANGE', tail.key, at, at + length - 1)
  if at + length > tail.size then
    data = data .. redis.call('GETRANGE', tail.key, 0, at + length - tail.size - 1)
  end
  return start, data
end

-- Stores bytes at their position. They must fit into the ring.
local function write_ring(tail, position, data)
  local at = (position - tail.head) % tail.size
  redis.call('SETRANGE', tail.key, at, string.sub(data, 1, tail.size - at))
  if at + #data > tail.size then
    redis.call('SETRANGE', tail.key, 0, string.sub(data, tail.size - at + 1))
  end
end

return { parse_tail = parse_tail, read_ring = read_ring, write_ring = write_ring }
