-- What the hash of a workflow says about its tasks.

-- Returns the names of a workflow's tasks without its items, separated by blanks. `key` is its hash.
local function step_names(key)
  return hmget(key, 'steps') or hmget(key, 'tasks') or ''
end

return { step_names = step_names }
