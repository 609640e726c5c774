-- Reads the hashes tokens, tokens:links and tokens:sessions, and ends links and sessions.
local Clock = require 'lib.clock'

-- Returns the entries of such a hash by their fields. Damaged entries are left out.
local function json_entries(key)
  local stored, entries = redis.call('HGETALL', key), {}
  for i = 1, #stored, 2 do
    local ok, entry = pcall(cjson.decode, stored[i + 1])
    entries[stored[i]] = ok and type(entry) == 'table' and entry or nil
  end
  return entries
end

-- Ends a session of the console, and remembers that for `seconds`.
local function end_session(sessions, session, seconds)
  local key = space .. 'tokens:logout:' .. session
  redis.call('SET', key, '1')
  Clock.delete_after(key, seconds * 1000)
  redis.call('HDEL', sessions, session)
end

-- Ends the login links that an admin has created, and their sessions.
-- `creator` is the end of their `createdBy`: a slash and a token's name, or a tilde and a person's id.
local function end_links_of(links, sessions, creator, seconds)
  for name, link in pairs(json_entries(links)) do
    if string.sub(link.createdBy or '', -#creator) == creator then
      redis.call('HDEL', links, name)
    end
  end
  for id, session in pairs(json_entries(sessions)) do
    if string.sub(session.createdBy or '', -#creator) == creator then
      end_session(sessions, id, seconds)
    end
  end
end

return { json_entries = json_entries, end_session = end_session, end_links_of = end_links_of }
