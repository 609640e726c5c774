-- Returns the entries of tokens, tokens:links or tokens:sessions by their fields. Damaged entries are left out.
local Clock = require 'lib.clock'

local function json_entries(key)
  local stored, entries = redis.call('HGETALL', key), {}
  for i = 1, #stored, 2 do
    local ok, entry = pcall(cjson.decode, stored[i + 1])
    entries[stored[i]] = ok and type(entry) == 'table' and entry or nil
  end
  return entries
end

-- Ends a session of the console, and remembers that for `seconds`. KEYS[12] is tokens:sessions.
local function end_session(session, seconds)
  local key = space .. 'tokens:logout:' .. session
  redis.call('SET', key, '1')
  Clock.delete_after(key, seconds * 1000)
  redis.call('HDEL', KEYS[12], session)
end

-- Ends the login links that an admin has created, and their sessions. KEYS[11] is tokens:links.
-- `creator` is the end of their `createdBy`: a slash and a token's name, or a tilde and a person's id.
local function end_links_of(creator, seconds)
  for name, link in pairs(json_entries(KEYS[11])) do
    if string.sub(link.createdBy or '', -#creator) == creator then
      redis.call('HDEL', KEYS[11], name)
    end
  end
  for id, session in pairs(json_entries(KEYS[12])) do
    if string.sub(session.createdBy or '', -#creator) == creator then
      end_session(id, seconds)
    end
  end
end

return { json_entries = json_entries, end_session = end_session, end_links_of = end_links_of }
