-- read_uploads: returns what the hashes of tasks say about their files.
-- KEYS    from 8 on: the hashes of the tasks
-- Returns {the time in ms, then per task: {name, value, ...} of the fields below and of `artifacts:<attempt>`}.
--         A task without a hash has no fields.
local Time = require 'lib.time'

local WANTED = { createdAt = true, attempt = true, status = true, reason = true }
local answers = { Time.now_text }
for k = 8, #KEYS do
  local found, names = {}, redis.pcall('HKEYS', KEYS[k])
  for _, name in ipairs(names) do
    if WANTED[name] or string.sub(name, 1, 10) == 'artifacts:' then
      found[#found + 1] = name
      found[#found + 1] = redis.call('HGET', KEYS[k], name)
    end
  end
  answers[#answers + 1] = found
end
return answers
