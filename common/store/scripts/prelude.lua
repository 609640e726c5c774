-- The names that all scripts and modules have. They `require` everything else; README.md explains how.
-- KEYS    1-7 the indexes tasks:<STATUS>. The keys of the script itself begin at 8.
-- ARGV    1 the final statuses, like "SUCCESS,FAILED"  2 who calls. The arguments of the script itself begin at 3.

-- The namespace with which each key begins, and the caller's name for histories.
local space, by = string.sub(KEYS[1], 1, -#'tasks:PENDING' - 1), ARGV[2]

-- Returns the named fields of a hash. A field is a false value if it is missing, or if the key is not a hash.
local function hmget(key, ...)
  return unpack(redis.pcall('HMGET', key, ...), 1, select('#', ...))
end

-- Decodes a field that is JSON. Returns an empty table if the field is missing or invalid.
local function decoded(text)
  local sound, value = pcall(cjson.decode, text or '{}') -- An error would take much longer.
  return sound and type(value) == 'table' and value or {}
end
