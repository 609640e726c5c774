-- read_field: reads one field of many hashes.
-- KEYS    8... the hashes
-- ARGV    3 the field
-- Returns the values; '' where the field is missing, or the key is not a hash
local values = {}
for at = 8, #KEYS do
  values[at - 7] = fields(KEYS[at], ARGV[3]) or ''
end
return values
