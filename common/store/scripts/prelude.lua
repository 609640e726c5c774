-- Included before every script. The keys and arguments of the script itself begin at KEYS[8] and ARGV[3].
-- KEYS    1-7 the indexes tasks:<STATUS>, in the order of common.domain.status.Status
-- ARGV    1 the final statuses: "SUCCESS,FAILED,CANCELLED"  2 who calls, for the history
-- Defines index: status -> its key; final: status -> true if it is a final one; by; now: the time of Redis in ms;
--         stamp: the same as ISO 8601 text; and the functions below
-- A call like `stage5.on_end(...)` is for a feature of stage 5 that must be atomic with the script. You can skip these
-- calls; their functions are in the folder stage5.
-- All names are local, because a global variable would still exist in the next script.
-- The table is written out, because finding the statuses in the keys took a sixth of the time of a short script.
local index = { PENDING = KEYS[1], SCHEDULED = KEYS[2], DISPATCHED = KEYS[3], RUNNING = KEYS[4], SUCCESS = KEYS[5],
  FAILED = KEYS[6], CANCELLED = KEYS[7] }

local final = {}
for status in string.gmatch(ARGV[1], '[^,]+') do
  final[status] = true
end

local by = ARGV[2]
local by_json = cjson.encode(by)

local clock = redis.call('TIME')
local now = tonumber(clock[1]) * 1000 + math.floor(tonumber(clock[2]) / 1000)

-- `now` as a score. Redis would convert a number to text for each command, in the slow way that fractions need.
local now_text = clock[1] .. string.sub('00000' .. clock[2], -6, -4)

-- Converts ms since 1970 to ISO 8601 text. The algorithm for the date, and its inverse in `instant`, are from
-- http://howardhinnant.github.io/date_algorithms.html#civil_from_days
local function iso(ms)
  local floor = math.floor
  local days = floor(ms / 86400000)
  local rest = ms - days * 86400000
  local z = days + 719468
  local era = floor(z / 146097)
  local doe = z - era * 146097
  local yoe = floor((doe - floor(doe / 1460) + floor(doe / 36524) - floor(doe / 146096)) / 365)
  local doy = doe - (365 * yoe + floor(yoe / 4) - floor(yoe / 100))
  local mp = floor((5 * doy + 2) / 153)
  local month = mp < 10 and mp + 3 or mp - 9
  local year = yoe + era * 400 + (month <= 2 and 1 or 0)
  return string.format('%04d-%02d-%02dT%02d:%02d:%02d.%03dZ', year, month,
    doy - floor((153 * mp + 2) / 5) + 1, floor(rest / 3600000), floor(rest / 60000) % 60,
    floor(rest / 1000) % 60, rest % 1000)
end

local stamp = iso(now)

-- Converts text from `iso` back to ms. Returns nil for any other text.
local function instant(text)
  local floor = math.floor
  local year, month, day, hour, minute, second, ms =
    string.match(text, '^(%d%d%d%d)-(%d%d)-(%d%d)T(%d%d):(%d%d):(%d%d)%.(%d%d%d)Z$')
  if not year then
    return
  end
  local y = month + 0 <= 2 and year - 1 or year + 0
  local era = floor(y / 400)
  local yoe = y - era * 400
  local doy = floor((153 * (month + (month + 0 > 2 and -3 or 9)) + 2) / 5) + day - 1
  local days = era * 146097 + yoe * 365 + floor(yoe / 4) - floor(yoe / 100) + doy - 719468
  return days * 86400000 + hour * 3600000 + minute * 60000 + second * 1000 + ms
end

-- Takes or renews a lock for `ms`, or releases it if that is 0. Returns false if another owner has it.
-- The key contains the owner. With `details`, a list of fields and values, it is a hash that has the owner in `id`.
local function set_lock(key, owner, ms, details)
  if (redis.call(unpack(details and { 'HGET', key, 'id' } or { 'GET', key })) or owner) ~= owner then
    return false
  elseif tonumber(ms) == 0 then
    redis.call('DEL', key)
  elseif details then
    redis.call('HSET', key, 'id', owner, unpack(details))
    redis.call('PEXPIRE', key, ms)
  else
    redis.call('SET', key, owner, 'PX', ms)
  end
  return true
end

-- Returns the named fields of a task. Returns an empty table if its key has another type than a hash.
local function fields(task, ...)
  local found = redis.pcall('HMGET', task, ...)
  return found.err and {} or found
end

-- Returns an agent's entry for agents:seen. It outlasts the lease, and shows which tasks wait for an agent that is away.
local function seen_entry(lease, stopped)
  local about = redis.call('HMGET', lease, 'host', 'labels', 'types', 'users', 'untrusted', 'joined')
  return cjson.encode({ at = stamp, host = about[1] or '', labels = about[2] or nil, types = about[3] or nil,
    users = about[4] or nil, untrusted = about[5] or nil, joined = about[6] or nil, stopped = stopped })
end

-- Returns the number of the last attempt, or a false value if the hash is not a valid task with this id.
local function last_attempt(id, task_id, attempt)
  return task_id == id and attempt and string.match(attempt, '^%d+$')
end

-- Returns the number of the next attempt, as text.
local function next_attempt(attempt)
  return attempt == '0' and '1' or string.format('%d', attempt + 1)
end

-- Returns the members of a history entry that name an agent and its boot. Most tasks of a call have the same ones.
local last_agent, last_boot, last_where
local function where_of(agent, boot)
  if agent ~= last_agent or boot ~= last_boot then
    last_agent, last_boot = agent, boot
    last_where = ',"agent":' .. cjson.encode(agent) .. ',"boot":' .. cjson.encode(boot)
  end
  return last_where
end

-- Returns a history entry as JSON. `detail` is '' or more JSON members, each with a leading comma.
local function entry(verb, before, after, attempt, detail)
  return '{"at":"' .. stamp .. '","verb":"' .. verb .. '","from":"' .. before .. '","to":"' .. after
    .. '","attempt":' .. attempt .. ',"by":' .. by_json .. detail .. '}'
end

-- The namespace, for scripts that build keys.
local space = string.sub(index.PENDING, 1, -14)

-- Changes a task's status in its hash and in the indexes. No other code changes a status. Each script writes its own
-- history entries.
local function move(id, task, before, after, ...)
  redis.call('HSET', task, 'status', after, 'updatedAt', stamp, ...)
  redis.call('ZREM', index[before], id)
  redis.call('ZADD', index[after], now_text, id)
  stage5.index_by_project(task, id, index[after], now_text, index[before])
  if final[after] then
    stage5.queue_for_archive(id, task)
  end
end

-- Adds a task to its agent's list. Returns 1 if it is new there, else 0. The list limits how many tasks an agent gets,
-- and says which ones to take back if the agent is lost.
local function hold(held, id)
  return redis.call('ZADD', held, now_text, id)
end

-- Removes a task from its agent's list.
local function let_go(held, id)
  redis.call('ZREM', held, id)
  stage5.free_quota(id)
end

-- Returns whether an agent is in quarantine, which means that it gets no new tasks for a while.
local function quarantined(key, agent)
  return (tonumber(redis.call('ZSCORE', key, agent) or 0)) > now
end

-- Removes the result of the last attempt from the hash. It is still in the history.
local function forget_result(task)
  redis.call('HDEL', task, 'reason', 'exitCode', 'error', 'result', 'outputBytes', 'backgroundEnded', 'logBytes', 'cause',
    'returned', 'gaps', 'exception', 'resultLeft', 'errorIds')
end

-- Removes an id that has no task from the queue and the PENDING index, or it would be returned again and again.
local function forget_id(pending, id)
  redis.call('ZREM', pending, id)
  redis.call('ZREM', index.PENDING, id)
  stage5.unindex_by_project(space .. 'task:' .. id, id, index.PENDING)
end

-- Adds a task to the queue of ready tasks with its turn `at` (ms), and wakes a waiting agent or leader.
local rung = false
local function ready_at(pending, bell, id, at)
  redis.call('ZADD', pending, at, id)
  -- One element in the bell is enough.
  if not rung and redis.call('LLEN', bell) == 0 then
    redis.call('LPUSH', bell, '1')
  end
  rung = true
end

-- Adds a task to the queue of ready tasks. Its turn is when it became ready: at `since` (ms), or now. Each level of
-- priority above the default of 4 counts as a minute of waiting, so tasks of a low priority are not delayed forever.
local function ready(pending, bell, id, priority, since)
  local usual = not (priority or since)
  local at = usual and now_text or (since or now) - ((tonumber(priority) or 4) - 4) * 60000
  ready_at(pending, bell, id, stage5.in_lane(id, at))
end

-- Adds a PENDING task to the delayed ones if it is due later, else to the ready ones. `due` is ISO 8601 text or nil.
local function wait_in_turn(delayed, pending, bell, id, due, priority)
  local at = due and instant(due)
  if at and at > now then
    redis.call('ZADD', delayed, at, id)
    -- Wake the leader for the first delayed task, because a leader without tasks rarely looks for delayed ones.
    if redis.call('ZCARD', delayed) == 1 and redis.call('LLEN', space .. 'bell:needs') == 0 then
      redis.call('LPUSH', space .. 'bell:needs', '1')
    end
  else
    ready(pending, bell, id, priority)
  end
end

-- Returns when a task is due, and its priority, as arguments for `wait_in_turn`. A task that waits for others, for a
-- place under a limit or for stage 5, is checked again after LOOK_AGAIN ms.
local LOOK_AGAIN = 5000
local function turn(task)
  local found = fields(task, 'dueAt', 'priority', 'waitsFor', 'limitedBy', 'unapproved', 'unresolved')
  return (found[3] or found[4] or found[5] or found[6]) and iso(now + LOOK_AGAIN) or found[1], found[2]
end

-- Stores the start deadline of a task, if its request has one: `startBy` is a time, `startWithin` counts seconds from
-- when the task is due and approved. With `again`, for a retried task, a `startBy` in the past no longer applies.
local function set_deadline(expiring, task, id, again)
  local asked = fields(task, 'startBy', 'startWithin', 'dueAt', 'unapproved')
  local at = asked[1] and instant(asked[1])
  local within = tonumber(asked[2])
  if within and not asked[4] then
    at = math.max(now, asked[3] and instant(asked[3]) or 0) + math.floor(within * 1000)
  end
  if at and not (again and at <= now) then
    redis.call('HSET', task, 'expiresAt', iso(at))
    redis.call('ZADD', expiring, at, id)
  elseif again then
    redis.call('HDEL', task, 'expiresAt')
  end
end

-- Lets `startWithin` count from now. `startBy` is left as it is, because a retry may have lifted it.
local function restart_deadline(expiring, task, id)
  if fields(task, 'startWithin')[1] then
    set_deadline(expiring, task, id)
  end
end

-- Returns the start deadline of a task in ms, or nil if it has none or has started already.
local function deadline(started_at, expires_at)
  return expires_at and (started_at or '') == '' and instant(expires_at)
end

-- Returns whether a task has missed its start deadline.
local function too_late(started_at, expires_at)
  local at = deadline(started_at, expires_at)
  return at and at <= now
end

-- Adds a note to tasks:dead about a task that failed because it lost too many agents. The newest 10,000 are kept.
local function give_up(dead, id, lost)
  redis.call('LPUSH', dead, '{"at":"' .. stamp .. '","taskId":"' .. id .. '","lost":' .. lost .. '}')
  redis.call('LTRIM', dead, 0, 9999)
end

-- Larger than any epoch.
local LAST_EPOCH = '9999999999999999999'

-- Keeps schedulers of 0.2.0 from leading. They don't check which features are in use, but they step down if `key` has a
-- larger epoch than theirs. So `key` gets the largest possible epoch, and the real epoch moves to another key.
local function fence_silent_leaders(key)
  local newest = redis.call('GET', key)
  if newest ~= LAST_EPOCH then
    redis.call('SET', key .. ':current', newest or '0')
    redis.call('SET', key, LAST_EPOCH)
  end
end

-- Returns whether a leader's epoch is older than the newest one, which is stored in `key`. Stores a newer epoch there.
local function fenced(key, epoch)
  local stored = redis.call('GET', key)
  if stored == LAST_EPOCH then -- only for upgrades from 0.2.0: the epoch has moved to another key
    key = key .. ':current'
    stored = redis.call('GET', key)
  end
  local newest = tonumber(stored or 0)
  local asked = tonumber(epoch) or 0
  if asked < newest then
    return true
  end
  if asked > newest then
    redis.call('SET', key, epoch)
  end
  return false
end

-- Appends text that begins at this offset of a log. Bytes that are stored already are left out. Returns the new length
-- of the log, and the length that it has if nothing before this text is missing.
local function append(log, offset, text)
  local length = offset + #text
  if length == 0 then
    return 0, 0
  end
  local have = redis.call('STRLEN', log)
  if have > offset then
    text = string.sub(text, have - offset + 1)
  end
  if text ~= '' then
    have = redis.call('APPEND', log, text)
  end
  return have, length
end

-- The statuses from which an attempt can start.
local begin = { SCHEDULED = true, DISPATCHED = true }

-- Returns the history entry for the start of an attempt.
local function start_entry(before, attempt, agent, boot)
  return entry('start', before, 'RUNNING', attempt, where_of(agent, boot))
end

-- Adds the start of an assigned attempt to its history. The start proves that the order was sent, even if the leader
-- has not stored that yet.
local function record_start(history, before, attempt, agent, boot)
  local started = start_entry('DISPATCHED', attempt, agent, boot)
  if before == 'SCHEDULED' then
    redis.call('RPUSH', history, entry('dispatched', before, 'DISPATCHED', attempt, ''), started)
  else
    redis.call('RPUSH', history, started)
  end
end

-- Returns the time `ago` ms ago as ISO 8601 text.
local function began(ago)
  return ago == '0' and stamp or iso(now - (tonumber(ago) or 0))
end

-- Leaves the further writes of this script out of the append-only file, so that no client waits for their sync. Use it
-- only for hints, which a restart may lose. A server without `redis.set_repl` writes them as usual.
local function skip_disk()
  pcall(redis.set_repl, redis.REPL_REPLICA)
end

-- Sends a hint to those who wait for this change of a task, and removes their watches (watch.lua). `watches` is the
-- task's field of that name; callers read it with their other fields, so that tasks without it cost no command.
-- A hint that Redis refuses must not stop the script: its watcher also polls.
local function wake(id, task, watches, ended)
  local left = {}
  for kind, watcher in string.gmatch(watches, '(%l+):(%S+)') do
    if ended or kind == 'change' then
      redis.pcall('RPUSH', space .. 'hints:' .. watcher, kind .. ':' .. id)
      redis.pcall('PEXPIRE', space .. 'hints:' .. watcher, 10000)
    else
      left[#left + 1] = kind .. ':' .. watcher
    end
  end
  local text = table.concat(left, ' ')
  if text == '' then
    redis.call('HDEL', task, 'watches')
  elseif text ~= watches then
    redis.call('HSET', task, 'watches', text)
  end
end

-- Removes the last values of a list, and returns them in a new list at the positions `first` to `last`. The positions
-- before `first` are copied from the old list, because a list with a gap would have no length.
local function cut_tail(list, first, last)
  local part = { unpack(list, 1, first - 1) }
  for at = last, first, -1 do
    part[at] = table.remove(list)
  end
  return part
end
