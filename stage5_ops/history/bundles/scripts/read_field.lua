-- read_field: reads one field of many hashes.
-- Returns the values; '' where the field is missing, or the key is not a hash

local field, count = ARGV[3], #KEYS - 7
local function hash(n)
  return KEYS[7 + n]
end

local values = {}
for n = 1, count do
  values[n] = hmget(hash(n), field) or ''
end
return values
