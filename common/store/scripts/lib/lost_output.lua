-- Does for a lost attempt what its agent would have done (common/domain/output.py): ends the log, and makes the excerpt.
local LiveTail = require 'lib.live_tail'

local MARK_WITHIN, LINE_WITHIN, EXCERPT_HEAD, EXCERPT_TAIL = 80, 1024, 1024, 3072

local function cut_mark(bytes)
  local reversed = string.gsub(string.reverse(string.format('%d', bytes)), '(%d%d%d)', '%1,')
  return '\n... ' .. string.match(string.reverse(reversed), '%d.*') .. ' bytes cut by dts ...\n'
end

-- Returns the bytes from the first start of a line on, or else from the first whole character.
local function from_line_start(data)
  local line_end = string.find(string.sub(data, 1, math.min(LINE_WITHIN, #data - 1)), '\n', 1, true)
  return string.sub(data, (line_end or #string.match(string.sub(data, 1, 3), '^[\128-\191]*')) + 1)
end

-- Returns the position that a log has reached, and the length of its mark. The agent may have been lost while it sent
-- the rest after the head.
local function position_of_end(log, length, head)
  local after_head = redis.call('GETRANGE', log, head, head + MARK_WITHIN)
  local mark, digits = string.match(after_head, '^(\n%.%.%. (%d[%d,]*) bytes cut by dts %.%.%.\n)')
  if not mark then
    return length, 0
  end
  return length - #mark + tonumber((string.gsub(digits, ',', ''))), #mark
end

-- Appends the live tail to the log. Returns how many bytes follow a cut that it has marked.
local function append_tail(log, length, tail, encoding)
  local reached, mark_length = position_of_end(log, length, tail.head)
  local room = tail.head + tail.size - length + mark_length
  local start, data = LiveTail.read_ring(tail, math.max(reached, tail.stop - room), room)
  if data == '' or start == reached then
    redis.call('APPEND', log, data)
    return nil
  end
  data = from_line_start(data)
  local missing = tail.stop - reached
  -- The mark must not shift the characters of UTF-16 and UTF-32.
  while string.find(encoding, '^utf%-[13]') and data ~= '' and (#cut_mark(missing - #data) - missing + #data) % 4 ~= 0 do
    data = string.sub(data, 2)
  end
  redis.call('APPEND', log, cut_mark(missing - #data) .. data)
  return #data
end

local UTF8_FORMS = {
  '^[\194-\223].', '^\224[\160-\191].', '^[\225-\236\238\239]..', '^\237[\128-\159].', '^\240[\144-\191]..',
  '^[\241-\243]...', '^\244[\128-\143]..',
}
local REPLACEMENT = '\239\191\189'

-- Returns valid UTF-8. A script can't convert other encodings, so of those it keeps only ASCII.
local function readable(data, encoding)
  if encoding ~= '' then
    return (string.gsub(string.gsub(data, '%z', ''), '[\128-\255]+', REPLACEMENT))
  end
  return (string.gsub(data, '[\128-\255][\128-\191]*', function(bytes)
    for _, form in ipairs(UTF8_FORMS) do
      local character = string.match(bytes, form)
      if character then
        return character .. string.rep(REPLACEMENT, #bytes - #character)
      end
    end
    return REPLACEMENT
  end))
end

local function excerpt_of(log, printed, head, after_cut)
  if not after_cut and printed <= EXCERPT_HEAD + EXCERPT_TAIL then
    return redis.call('GET', log)
  end
  local first = redis.call('GETRANGE', log, 0, math.min(EXCERPT_HEAD, head) - 1)
  first = string.gsub(first, '[\194-\244][\128-\191]*$', '')
  local last = redis.call('GETRANGE', log, -math.max(1, math.min(EXCERPT_TAIL, after_cut or printed)), -1)
  if #last == EXCERPT_TAIL then
    last = from_line_start(last)
  end
  return first .. cut_mark(printed - #first - #last) .. last
end

-- Keeps the last output of a task's attempt. The field `sealedLogs` lists the attempts whose logs end with their live
-- tails. Their agents would have cut them elsewhere, so nothing may be appended to them.
local function keep_output(task, is_final)
  local log = task.key .. ':log:' .. task.attempt
  local length = tonumber(redis.pcall('STRLEN', log)) or 0
  local field, sealed, encoding = hmget(task.key, 'liveTail', 'sealedLogs', 'outputEncoding')
  local has_ring = field and length > 0 and redis.call('TYPE', task.key .. ':tail').ok == 'string'
  local tail = has_ring and LiveTail.parse_tail(task.key, field, task.attempt)
  local after_cut = tail and append_tail(log, length, tail, encoding or '')
  if tail then
    redis.call('HSET', task.key, 'sealedLogs', (sealed and sealed .. ' ' or '') .. task.attempt)
  end
  if field then
    redis.call('UNLINK', task.key .. ':tail')
    redis.call('HDEL', task.key, 'liveTail')
  end
  if is_final and length > 0 then
    local printed = tail and tail.stop or length
    local excerpt = readable(excerpt_of(log, printed, length, after_cut), encoding or '')
    redis.call('HSET', task.key, 'result', excerpt, 'outputBytes', string.format('%d', printed))
  end
end

return { keep_output = keep_output }
