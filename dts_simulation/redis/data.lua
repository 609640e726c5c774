-- The data of one Redis server, and the commands that dts uses, in the Lua in which its scripts run: so `redis.call` of a
-- script is a call within Lua. Answers are those that real scripts get: texts, whole numbers, lists, false for nothing.
-- `open()` returns a new server: a table with the functions `call`, `script`, `at` and `signals`.
-- Each call of a script creates its functions again. LuaJIT's compiler can't use that, so scripts are faster without it.
-- Where another Lua was loaded first, as in tests with fakeredis, there is no such compiler.
if jit then
  jit.off()
end

local sha1hex = ... -- From server.py.
local floor, huge = math.floor, math.huge
local insert, remove = table.insert, table.remove
local format = string.format

local function text(value)
  if type(value) == 'string' then
    return value
  elseif type(value) ~= 'number' then
    error({ err = 'ERR Lua redis lib command arguments must be strings or integers' })
  elseif value == floor(value) and value < 1e17 and value > -1e17 then
    return format('%.0f', value)
  end
  return format('%.17g', value)
end

local function score_of(value)
  if type(value) == 'number' then
    return value
  end
  local found = value == 'inf' and huge or value == '+inf' and huge or value == '-inf' and -huge or tonumber(value)
  return found or error({ err = 'ERR value is not a valid float' })
end

local function score_text(score)
  if score == huge then
    return 'inf'
  elseif score == -huge then
    return '-inf'
  end
  return text(score)
end

-- JSON as lua-cjson writes and reads it.
local ESCAPES = { ['"'] = '\\"', ['\\'] = '\\\\', ['/'] = '\\/', ['\b'] = '\\b', ['\f'] = '\\f', ['\n'] = '\\n',
  ['\r'] = '\\r', ['\t'] = '\\t', ['\127'] = '\\u007f' }
local function escaped(letter)
  return ESCAPES[letter] or format('\\u%04x', string.byte(letter))
end
local encode
local function encode_table(value)
  local parts, names = {}, {}
  if value[1] ~= nil then
    for i, one in ipairs(value) do
      parts[i] = encode(one)
    end
    return '[' .. table.concat(parts, ',') .. ']'
  end
  for name in pairs(value) do
    names[#names + 1] = name
  end
  -- In a fixed order, so that a seed is always the same run.
  table.sort(names)
  for i, name in ipairs(names) do
    parts[i] = encode(name) .. ':' .. encode(value[name])
  end
  return '{' .. table.concat(parts, ',') .. '}'
end
function encode(value)
  if type(value) == 'table' then
    return encode_table(value)
  elseif type(value) == 'boolean' then
    return tostring(value)
  elseif type(value) ~= 'string' then
    return text(value)
  end
  if string.find(value, '[%c"\\/\127]') then
    value = string.gsub(value, '[%c"\\/\127]', escaped)
  end
  return '"' .. value .. '"'
end

local decode_value
local function blank(json, at)
  return string.find(json, '[^ \t\r\n]', at) or #json + 1
end
local PLAIN = { b = '\b', f = '\f', n = '\n', r = '\r', t = '\t' }
local function decode_text(json, at)
  local parts = {}
  while true do
    local stop = string.find(json, '["\\]', at) or error('unfinished text')
    parts[#parts + 1] = string.sub(json, at, stop - 1)
    if string.sub(json, stop, stop) == '"' then
      return table.concat(parts), stop + 1
    end
    local letter = string.sub(json, stop + 1, stop + 1)
    if letter == 'u' then
      local code = tonumber(string.sub(json, stop + 2, stop + 5), 16) or error('no code')
      parts[#parts + 1] = code < 128 and string.char(code) or code < 2048
        and string.char(192 + floor(code / 64), 128 + code % 64)
        or string.char(224 + floor(code / 4096), 128 + floor(code / 64) % 64, 128 + code % 64)
      at = stop + 6
    else
      parts[#parts + 1] = PLAIN[letter] or letter
      at = stop + 2
    end
  end
end
local function decode_members(json, at, close)
  local found = {}
  at = blank(json, at)
  while string.sub(json, at, at) ~= close do
    local name = #found + 1
    if close == '}' then
      name, at = decode_text(json, at + 1)
      at = blank(json, at) + 1
    end
    found[name], at = decode_value(json, at)
    at = blank(json, at)
    local mark = string.sub(json, at, at)
    if mark == ',' then
      at = blank(json, at + 1)
    elseif mark ~= close then
      error('neither , nor ' .. close)
    end
  end
  return found, at + 1
end
local WORDS = { ['true'] = true, ['false'] = false }
function decode_value(json, at)
  at = blank(json, at)
  local letter = string.sub(json, at, at)
  if letter == '"' then
    return decode_text(json, at + 1)
  elseif letter == '{' then
    return decode_members(json, at + 1, '}')
  elseif letter == '[' then
    return decode_members(json, at + 1, ']')
  end
  local word = string.match(json, '^[%w+.-]+', at) or error('no value')
  if word == 'null' then
    return nil, at + 4
  end
  local value = WORDS[word]
  if value == nil then
    value = tonumber(word) or error('no value')
  end
  return value, at + #word
end

-- Sorted sets: members in the order of (score, member), and the score of each.
local function place_of(set, score, member)
  local order, scores, low, high = set.order, set.scores, 1, #set.order
  while low <= high do
    local middle = floor((low + high) / 2)
    local there = order[middle]
    local its = scores[there]
    if its < score or its == score and there < member then
      low = middle + 1
    else
      high = middle - 1
    end
  end
  return low
end

local function limit_of(word)
  if type(word) == 'string' and string.sub(word, 1, 1) == '(' then
    return score_of(string.sub(word, 2)), true
  end
  return score_of(word), false
end

-- The first and last rank of scores from `low` to `high`.
local function span(set, low, high)
  local from, beyond = limit_of(low)
  local to, before = limit_of(high)
  local order, scores = set.order, set.scores
  local first = place_of(set, from, '')
  while beyond and order[first] and scores[order[first]] == from do
    first = first + 1
  end
  local last = place_of(set, to, '')
  while not before and order[last] and scores[order[last]] == to do
    last = last + 1
  end
  return first, last - 1
end

local function rank_span(first, last, size)
  first, last = tonumber(first), tonumber(last)
  first = first < 0 and math.max(0, size + first) or first
  last = last < 0 and size + last or math.min(last, size - 1)
  return first + 1, last + 1
end

return function()
  local db, signals, now, micros = {}, {}, 0, 0
  local commands, watched = {}, {}

  local function find(key, kind)
    local entry = db[key]
    if not entry then
      return
    elseif entry.expires and entry.expires <= now then
      db[key] = nil
      return
    elseif kind and entry.kind ~= kind then
      error({ err = 'WRONGTYPE Operation against a key holding the wrong kind of value' })
    end
    return entry
  end

  local MAKE = {
    hash = function() return { kind = 'hash', names = {}, values = {} } end,
    zset = function() return { kind = 'zset', order = {}, scores = {} } end,
    set = function() return { kind = 'set', order = {}, has = {} } end,
    list = function() return { kind = 'list', first = 1, last = 0 } end,
    stream = function() return { kind = 'stream', count = 0 } end,
    string = function() return { kind = 'string', value = '' } end,
  }
  local function made(key, kind)
    local entry = find(key, kind)
    if not entry then
      entry = MAKE[kind]()
      db[key] = entry
    end
    return entry
  end

  function commands.TIME()
    return { format('%.0f', floor(micros / 1000000)), format('%.0f', micros % 1000000) }
  end

  -- Keys
  function commands.EXISTS(...)
    local there = 0
    for i = 1, select('#', ...) do
      there = there + (find((select(i, ...))) and 1 or 0)
    end
    return there
  end
  function commands.TYPE(key)
    local entry = find(key)
    return { ok = entry and entry.kind or 'none' }
  end
  function commands.DEL(...)
    local gone = 0
    for i = 1, select('#', ...) do
      local key = select(i, ...)
      if find(key) then
        db[key] = nil
        gone = gone + 1
      end
    end
    return gone
  end
  commands.UNLINK = commands.DEL
  function commands.PEXPIRE(key, ms)
    local entry = find(key)
    if not entry then
      return 0
    end
    entry.expires = now + tonumber(ms)
    return 1
  end
  function commands.EXPIRE(key, seconds)
    return commands.PEXPIRE(key, tonumber(seconds) * 1000)
  end
  function commands.PTTL(key)
    local entry = find(key)
    return entry and (entry.expires and entry.expires - now or -1) or -2
  end
  function commands.PERSIST(key)
    local entry = find(key)
    if not entry or not entry.expires then
      return 0
    end
    entry.expires = nil
    return 1
  end

  -- Texts
  function commands.GET(key)
    local entry = find(key, 'string')
    return entry and entry.value or false
  end
  function commands.SET(key, value, ...)
    local options = { ... }
    local expires
    for i, option in ipairs(options) do
      if option == 'NX' and find(key) then
        return false
      elseif option == 'PX' then
        expires = now + tonumber(options[i + 1])
      end
    end
    db[key] = { kind = 'string', value = text(value), expires = expires }
    return { ok = 'OK' }
  end
  function commands.INCR(key)
    local entry = find(key, 'string') or { value = 0 }
    local value = tonumber(entry.value) + 1
    db[key] = { kind = 'string', value = text(value), expires = entry.expires }
    return value
  end
  function commands.STRLEN(key)
    local entry = find(key, 'string')
    return entry and #entry.value or 0
  end
  function commands.APPEND(key, more)
    local entry = made(key, 'string')
    entry.value = entry.value .. text(more)
    return #entry.value
  end
  function commands.GETRANGE(key, first, last)
    local entry = find(key, 'string')
    local from, to = rank_span(first, last, entry and #entry.value or 0)
    if not (tonumber(last) < tonumber(first) and tonumber(first) < 0) then
      -- Other than with lists, an end before the first byte is that byte.
      to = math.max(to, 1)
    end
    return entry and string.sub(entry.value, from, to) or ''
  end

  -- Hashes
  local function put(hash, name, value)
    local new = hash.values[name] == nil
    if new then
      hash.names[#hash.names + 1] = name
    end
    hash.values[name] = value
    return new and 1 or 0
  end
  function commands.HSET(key, ...)
    local hash, new, args = made(key, 'hash'), 0, { ... }
    if #args % 2 == 1 then
      error({ err = "ERR wrong number of arguments for 'hset' command" })
    end
    for i = 1, #args, 2 do
      new = new + put(hash, text(args[i]), text(args[i + 1]))
    end
    return new
  end
  function commands.HGET(key, name)
    local hash = find(key, 'hash')
    return hash and hash.values[name] or false
  end
  function commands.HSETNX(key, name, value)
    return commands.HGET(key, name) and 0 or commands.HSET(key, name, value)
  end
  function commands.HMGET(key, ...)
    local hash, found = find(key, 'hash'), { ... }
    local values = hash and hash.values
    for i = 1, #found do
      found[i] = values and values[found[i]] or false
    end
    return found
  end
  function commands.HGETALL(key)
    local hash, found = find(key, 'hash'), {}
    if hash then
      local names, values = hash.names, hash.values
      for i = 1, #names do
        found[2 * i - 1], found[2 * i] = names[i], values[names[i]]
      end
    end
    return found
  end
  function commands.HKEYS(key)
    local hash = find(key, 'hash')
    return hash and { unpack(hash.names) } or {}
  end
  function commands.HRANDFIELD(key)
    return commands.HKEYS(key)[1] or false
  end
  function commands.HVALS(key)
    local values = {}
    for i, name in ipairs(commands.HKEYS(key)) do
      values[i] = commands.HGET(key, name)
    end
    return values
  end
  function commands.HLEN(key)
    local hash = find(key, 'hash')
    return hash and #hash.names or 0
  end
  function commands.HSTRLEN(key, name)
    return #(commands.HGET(key, name) or '')
  end
  function commands.HEXISTS(key, name)
    local hash = find(key, 'hash')
    return hash and hash.values[name] ~= nil and 1 or 0
  end
  function commands.HDEL(key, ...)
    local hash, gone = find(key, 'hash'), 0
    if not hash then
      return 0
    end
    for i = 1, select('#', ...) do
      local name = select(i, ...)
      if hash.values[name] ~= nil then
        hash.values[name] = nil
        for at, there in ipairs(hash.names) do
          if there == name then
            remove(hash.names, at)
            break
          end
        end
        gone = gone + 1
      end
    end
    if #hash.names == 0 then
      db[key] = nil
    end
    return gone
  end
  function commands.HINCRBY(key, name, by)
    local hash = made(key, 'hash')
    local value = (tonumber(hash.values[name]) or 0) + tonumber(by)
    put(hash, text(name), text(value))
    return value
  end

  -- Sets
  function commands.SADD(key, ...)
    local set, new = made(key, 'set'), 0
    for i = 1, select('#', ...) do
      local member = text((select(i, ...)))
      if not set.has[member] then
        set.has[member] = true
        set.order[#set.order + 1] = member
        new = new + 1
      end
    end
    return new
  end
  function commands.SREM(key, ...)
    local set, gone = find(key, 'set'), 0
    for i = 1, set and select('#', ...) or 0 do
      local member = text((select(i, ...)))
      if set.has[member] then
        set.has[member] = nil
        for at, there in ipairs(set.order) do
          if there == member then
            remove(set.order, at)
            break
          end
        end
        gone = gone + 1
      end
    end
    if set and #set.order == 0 then
      db[key] = nil
    end
    return gone
  end
  function commands.SISMEMBER(key, member)
    local set = find(key, 'set')
    return set and set.has[member] and 1 or 0
  end
  function commands.SCARD(key)
    local set = find(key, 'set')
    return set and #set.order or 0
  end
  function commands.SMEMBERS(key)
    local set = find(key, 'set')
    return set and { unpack(set.order) } or {}
  end
  function commands.SUNION(...)
    local union, seen = {}, {}
    for _, key in ipairs({ ... }) do
      for _, member in ipairs(commands.SMEMBERS(key)) do
        if not seen[member] then
          seen[member] = true
          union[#union + 1] = member
        end
      end
    end
    return union
  end

  -- Lists: from `first`, the head, to `last`, the tail.
  local function pushed(key)
    if watched[key] then
      signals[#signals + 1] = 'list'
      signals[#signals + 1] = key
    end
  end
  function commands.LPUSH(key, ...)
    local list = made(key, 'list')
    for i = 1, select('#', ...) do
      list.first = list.first - 1
      list[list.first] = text((select(i, ...)))
    end
    pushed(key)
    return list.last - list.first + 1
  end
  function commands.RPUSH(key, ...)
    local list = made(key, 'list')
    for i = 1, select('#', ...) do
      list.last = list.last + 1
      list[list.last] = text((select(i, ...)))
    end
    pushed(key)
    return list.last - list.first + 1
  end
  function commands.RPOP(key)
    local list = find(key, 'list')
    if not list then
      return false
    end
    local value = list[list.last]
    list[list.last] = nil
    list.last = list.last - 1
    if list.last < list.first then
      db[key] = nil
    end
    return value
  end
  function commands.LPOP(key)
    local list = find(key, 'list')
    if not list then
      return false
    end
    local value = list[list.first]
    list[list.first] = nil
    list.first = list.first + 1
    if list.last < list.first then
      db[key] = nil
    end
    return value
  end
  function commands.RPOPLPUSH(from, to)
    if find(from, 'list') then
      find(to, 'list')
    end
    local value = commands.RPOP(from)
    if value then
      commands.LPUSH(to, value)
    end
    return value
  end
  function commands.LLEN(key)
    local list = find(key, 'list')
    return list and list.last - list.first + 1 or 0
  end
  function commands.LRANGE(key, first, last)
    local list, found = find(key, 'list'), {}
    if list then
      local from, to = rank_span(first, last, list.last - list.first + 1)
      for i = from, to do
        found[#found + 1] = list[list.first + i - 1]
      end
    end
    return found
  end
  function commands.LINDEX(key, place)
    local list = find(key, 'list')
    place = tonumber(place)
    return list and (place < 0 and list[list.last + 1 + place] or list[list.first + place]) or false
  end
  local function replaced(key, kept)
    local entry = db[key]
    if #kept == 0 then
      db[key] = nil
    else
      local list = MAKE.list()
      for i, value in ipairs(kept) do
        list[i] = value
      end
      list.last, list.expires = #kept, entry.expires
      db[key] = list
    end
  end
  function commands.LTRIM(key, first, last)
    local list = find(key, 'list')
    if list then
      local size = list.last - list.first + 1
      local from, to = rank_span(first, last, size)
      if from > 1 or to < size then
        replaced(key, commands.LRANGE(key, first, last))
      end
    end
    return { ok = 'OK' }
  end
  function commands.LREM(key, count, value)
    local kept, gone = {}, 0
    for _, there in ipairs(commands.LRANGE(key, 0, -1)) do
      if there == value and gone < tonumber(count) then
        gone = gone + 1
      else
        kept[#kept + 1] = there
      end
    end
    if gone > 0 then
      replaced(key, kept)
    end
    return gone
  end

  -- Sorted sets
  local function takes_out(set, member)
    local score = set.scores[member]
    if not score then
      return 0
    end
    remove(set.order, place_of(set, score, member))
    set.scores[member] = nil
    return 1
  end
  function commands.ZADD(key, ...)
    local args, new = { ... }, 0
    local option = (args[1] == 'NX' or args[1] == 'XX' or args[1] == 'LT') and remove(args, 1)
    if option == 'XX' and not find(key, 'zset') then
      return 0
    end
    local set = made(key, 'zset')
    for i = 1, #args, 2 do
      local score, member = score_of(args[i]), text(args[i + 1])
      local before = set.scores[member]
      local is_new = not before and option ~= 'XX'
      local is_kept = not before or before == score or option == 'NX' or option == 'LT' and score > before
      if is_new then
        new = new + 1
      end
      if is_new or not is_kept then
        takes_out(set, member)
        insert(set.order, place_of(set, score, member), member)
        set.scores[member] = score
      end
    end
    return new
  end
  function commands.ZREM(key, ...)
    local set, gone = find(key, 'zset'), 0
    for i = 1, set and select('#', ...) or 0 do
      gone = gone + takes_out(set, text((select(i, ...))))
    end
    if set and #set.order == 0 then
      db[key] = nil
    end
    return gone
  end
  function commands.ZSCORE(key, member)
    local set = find(key, 'zset')
    local score = set and set.scores[member]
    return score and score_text(score) or false
  end
  function commands.ZMSCORE(key, ...)
    local scores = {}
    for i = 1, select('#', ...) do
      scores[i] = commands.ZSCORE(key, (select(i, ...)))
    end
    return scores
  end
  -- Only for a set and a sorted set.
  function commands.ZDIFF(_, key, other)
    local found = {}
    for _, member in ipairs(commands.SMEMBERS(key)) do
      if not commands.ZSCORE(other, member) then
        found[#found + 1] = member
      end
    end
    return found
  end
  -- Only with WEIGHTS, and the sums of the scores.
  function commands.ZUNIONSTORE(destination, count, ...)
    local args, members, sums = { ... }, {}, {}
    count = tonumber(count)
    assert(args[count + 1] == 'WEIGHTS', 'ZUNIONSTORE needs WEIGHTS here')
    for i = 1, count do
      local set = find(args[i], 'zset')
      for _, member in ipairs(set and set.order or {}) do
        members[#members + 1] = not sums[member] and member or nil
        sums[member] = (sums[member] or 0) + set.scores[member] * tonumber(args[count + 1 + i])
      end
    end
    commands.DEL(destination)
    for _, member in ipairs(members) do
      commands.ZADD(destination, sums[member], member)
    end
    return #members
  end
  function commands.ZCARD(key)
    local set = find(key, 'zset')
    return set and #set.order or 0
  end

  -- From rank `first` to `last`, or back from there; `offset` and `count` choose among them.
  local function listed(set, first, last, back, scores, offset, count)
    local found, order, step = {}, set.order, back and -1 or 1
    first, last = math.max(first, 1), math.min(last, #order)
    if back then
      first, last = last, first
    end
    first = first + step * (offset or 0)
    if count and count >= 0 then
      local stop = first + step * (count - 1)
      last = back and math.max(last, stop) or not back and math.min(last, stop) or last
    end
    for i = first, last, step do
      found[#found + 1] = order[i]
      if scores then
        found[#found + 1] = score_text(set.scores[order[i]])
      end
    end
    return found
  end
  function commands.ZRANGE(key, first, last, ...)
    local set, args, options = find(key, 'zset'), { ... }, {}
    local offset, count
    for i, option in ipairs(args) do
      options[option] = true
      if option == 'LIMIT' then
        offset, count = tonumber(args[i + 1]), tonumber(args[i + 2])
      end
    end
    if not set then
      return {}
    end
    local from, to
    if options.BYSCORE then
      if options.REV then
        first, last = last, first
      end
      from, to = span(set, first, last)
    else
      from, to = rank_span(first, last, #set.order)
      if options.REV then
        from, to = #set.order + 1 - to, #set.order + 1 - from
      end
    end
    return listed(set, from, to, options.REV, options.WITHSCORES, offset, count)
  end
  function commands.ZRANGEBYSCORE(key, first, last, ...)
    return commands.ZRANGE(key, first, last, 'BYSCORE', ...)
  end
  function commands.ZREVRANGEBYSCORE(key, last, first, ...)
    return commands.ZRANGE(key, last, first, 'BYSCORE', 'REV', ...)
  end
  -- Only in the form: key [FIRST (LAST LIMIT 0 COUNT, also with (FIRST, with + and without a limit
  function commands.ZRANGEBYLEX(key, first, last, _, _, count)
    local found = {}
    for _, member in ipairs(commands.ZRANGE(key, 0, -1)) do
      local has_begun = member > string.sub(first, 2) or '[' .. member == first
      if has_begun and (last == '+' or member < string.sub(last, 2)) and #found < (tonumber(count) or math.huge) then
        found[#found + 1] = member
      end
    end
    return found
  end
  function commands.ZCOUNT(key, first, last)
    return #commands.ZRANGEBYSCORE(key, first, last)
  end
  function commands.ZREVRANGE(key, first, last)
    return commands.ZRANGE(key, first, last, 'REV')
  end
  function commands.ZRANK(key, member)
    local set = find(key, 'zset')
    local score = set and set.scores[member]
    return score and place_of(set, score, member) - 1 or false
  end
  function commands.ZPOPMIN(key, count)
    local set = find(key, 'zset')
    if not set then
      return {}
    end
    local found = listed(set, 1, tonumber(count or 1), false, true)
    for i = 1, #found, 2 do
      takes_out(set, found[i])
    end
    if #set.order == 0 then
      db[key] = nil
    end
    return found
  end
  function commands.ZREMRANGEBYSCORE(key, first, last)
    local set = find(key, 'zset')
    if not set then
      return 0
    end
    local from, to = span(set, first, last)
    local gone = listed(set, from, to)
    for _, member in ipairs(gone) do
      takes_out(set, member)
    end
    if #set.order == 0 then
      db[key] = nil
    end
    return #gone
  end

  -- Streams: only XADD key [MAXLEN ~ n] * field value ..., and XRANGE key (id +. They are never trimmed.
  -- The ids are 0-1, 0-2 and so on.
  function commands.XADD(key, first, ...)
    local stream = made(key, 'stream')
    stream.count = stream.count + 1
    stream[stream.count] = { select(first == 'MAXLEN' and 4 or 1, ...) }
    pushed(key)
    return '0-' .. stream.count
  end
  function commands.XRANGE(key, after)
    local stream, entries = db[key] or { count = 0 }, {}
    for number = tonumber(after:match('%d+$') or 0) + 1, stream.count do
      entries[#entries + 1] = { '0-' .. number, stream[number] }
    end
    return entries
  end
  function commands.XTRIM()
    return 0
  end

  function commands.PUBLISH(channel, message)
    if watched[channel] then
      signals[#signals + 1] = 'channel'
      signals[#signals + 1] = channel
      signals[#signals + 1] = text(message)
    end
    return 0
  end

  local function call(name, ...)
    local command = commands[name]
    if not command then
      error({ err = 'ERR unknown command ' .. tostring(name) })
    end
    return command(...)
  end

  local redis = { call = call, sha1hex = sha1hex }
  function redis.pcall(...)
    local went, answer = pcall(call, ...)
    if went then
      return answer
    end
    return type(answer) == 'table' and answer or { err = tostring(answer) }
  end

  -- Answers leave as one flat row: a list is `true`, its length, then what is in it. Python reads that in one go.
  local function flatten(value, row, size)
    local kind = type(value)
    if kind == 'table' then
      if value.err then
        error(value)
      elseif value.ok then
        row[size + 1] = value.ok
        return size + 1
      end
      local place, count = size + 2, 0
      row[size + 1], size = true, place
      while value[count + 1] ~= nil do
        count = count + 1
        size = flatten(value[count], row, size)
      end
      row[place] = count
      return size
    elseif kind == 'number' then
      row[size + 1] = value < 0 and math.ceil(value) or floor(value)
    elseif value == true then
      row[size + 1] = 1
    else
      row[size + 1] = value or false
    end
    return size + 1
  end

  local function to_reply(value)
    if type(value) ~= 'table' and not signals[1] then
      return false, value == true and 1 or type(value) == 'number' and floor(value) or value or false
    end
    local row = { false }
    local size = flatten(value, row, 1)
    if signals[1] then
      row[1] = table.concat(signals, '\n')
      signals = {}
    end
    return unpack(row, 1, size)
  end

  local function attempt(act, ...)
    local went, answer = pcall(act, ...)
    if went then
      return to_reply(answer)
    end
    return '!' .. (type(answer) == 'table' and answer.err or 'ERR ' .. tostring(answer))
  end

  local server = {}
  function server.call(at, ...)
    micros, now = at, floor(at / 1000)
    return attempt(call, ...)
  end
  -- Each script is compiled once for a server, with names of its own.
  function server.script(source)
    local names = { redis = redis, cjson = { encode = encode, decode = function(json)
      return (decode_value(json, 1))
    end } }
    for name, value in pairs(_G) do
      names[name] = value
    end
    local run = setfenv(assert(loadstring(source)), names)
    return function(at, count, ...)
      micros, now = at, floor(at / 1000)
      local all = { ... }
      local keys, args = {}, {}
      for i = 1, count do
        keys[i] = all[i]
      end
      for i = count + 1, #all do
        args[i - count] = all[i]
      end
      names.KEYS, names.ARGV = keys, args
      return attempt(run)
    end
  end
  function server.watch(name, count)
    watched[name] = count > 0 and count or nil
  end
  function server.reset()
    db, signals, watched = {}, {}, {}
    -- A run leaves little garbage, so Lua collects it between runs and hardly ever during one.
    collectgarbage()
    collectgarbage('setpause', 1000)
  end
  function server.keys()
    local found = {}
    for key in pairs(db) do
      if find(key) then
        found[#found + 1] = key
      end
    end
    table.sort(found)
    return to_reply(found)
  end
  return server
end
