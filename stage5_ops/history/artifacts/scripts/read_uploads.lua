-- read_uploads: returns what the hashes of tasks say about their files.
-- Returns {the time in ms, then per task: {name, value, ...} of the fields below and of `artifacts:<attempt>`}.
--         A task without a hash has no fields.
local Time = require 'lib.time'

local tasks = {}
for at = 8, #KEYS do
  tasks[at - 7] = KEYS[at]
end

local WANTED = { createdAt = true, attempt = true, status = true, reason = true }
local answers = { Time.now_text }
for _, task in ipairs(tasks) do
  local found, names = {}, redis.pcall('HKEYS', task)
  for _, name in ipairs(names) do
    if WANTED[name] or string.sub(name, 1, 10) == 'artifacts:' then
      found[#found + 1] = name
      found[#found + 1] = redis.call('HGET', task, name)
    end
  end
  answers[#answers + 1] = found
end
return answers
