-- ready: returns the next tasks in the queue, with the fields that an assignment needs. Changes nothing.
-- KEYS    8 queue:pending  9 the prefix of task hashes  then optionally the hashes of the only tasks to return
--         The ids come from the queue, so the script builds the keys of the hashes.
-- ARGV    3 the most tasks to return, then the names of the fields
-- Returns per task a list of its id and these fields; '' if a field is missing or the key is not a hash
if stage5.on_hold() then
  return {}
end
local names = { unpack(ARGV, 4) }
local answers = {}
local limit = tonumber(ARGV[3])
local ids = KEYS[10] and {} or stage5.ready_by_lanes(KEYS[8], limit) or redis.call('ZRANGE', KEYS[8], 0, limit - 1)
for k = 10, #KEYS do
  local id = string.sub(KEYS[k], #KEYS[9] + 1)
  ids[#ids + 1] = redis.call('ZSCORE', KEYS[8], id) and not stage5.at_max_running(stage5.project_of_task(id)) and id
    or nil
end
for _, id in ipairs(ids) do
  local found = fields(KEYS[9] .. id, unpack(names))
  local answer = { id }
  for i = 1, #names do
    answer[i + 1] = found[i] or ''
  end
  answers[#answers + 1] = answer
end
return answers
