-- log_sizes: reads how long logs are, and how long they may become. Writes nothing.
-- Returns per log {its length, or 0 if it is damaged; the `outputLimit` of its task, or ''}

local count = (#KEYS - 7) / 2
local function request(n)
  return KEYS[6 + 2 * n], KEYS[7 + 2 * n]
end

local sizes = {}
for n = 1, count do
  local task, log = request(n)
  sizes[n] = { tonumber(redis.pcall('STRLEN', log)) or 0, hmget(task, 'outputLimit') or '' }
end
return sizes
