-- summaries: returns tasks for lists, with shortened content, arguments, environment and returned value.
-- Returns per task its hash as a flat list; nil if the key has another type

-- `most_bytes` applies to each of these fields.
local most_bytes = tonumber(ARGV[3])
local count = #KEYS - 7
local function task_key(n) return KEYS[7 + n] end

local long = { content = true, http = true, args = true, kwargs = true, env = true, returned = true }
local found = {}
for n = 1, count do
  local task = redis.pcall('HGETALL', task_key(n))
  if task.err then
    task = false
  else
    for at = 1, #task, 2 do
      local name = task[at]
      if long[name] and #task[at + 1] > most_bytes then
        task[at + 1] = string.sub(task[at + 1], 1, most_bytes)
        task[#task + 1], task[#task + 2] = 'truncated:' .. name, '1'
      end
    end
  end
  found[#found + 1] = task
end
return found
