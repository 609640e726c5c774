-- create_token: stores a token. Repeating it changes nothing, even after the token was revoked.
-- Returns {OK, the token}; {SAME, the token}: it exists with this hash; {CONFLICT}: the name is taken;
--         {TERMINAL}: it was revoked; {FULL}: there are too many tokens
local Shared = require 'shared'
local Time = require 'lib.time'

-- `revoked` is tokens:revoked:<digest>. If `valid_days` is 0, the token is valid until `last_day`; '' for no limit.
-- `jobs` (the patterns of a runner) and `projects` are separated by commas, or ''.
local tokens, last_used, revoked = unpack(KEYS, 8, 10)
local name, role, digest, valid_days, most, jobs, projects, last_day = unpack(ARGV, 3, 10)

if redis.call('EXISTS', revoked) == 1 then
  return { 'TERMINAL' }
end
local stored = redis.call('HGET', tokens, name)
if stored then
  return string.find(stored, digest, 1, true) and { 'SAME', stored } or { 'CONFLICT' }
end
-- The limit counts only tokens with the same projects, so that no team can use it up for the others.
local alike = 0
for _, other in pairs(Shared.json_entries(tokens)) do
  alike = alike + ((other.projects or '') == projects and 1 or 0)
end
if alike >= tonumber(most) then
  return { 'FULL' }
end
local token = { role = role, digest = digest, createdAt = Time.stamp, createdBy = by }
if valid_days ~= '0' then
  token['until'] = string.sub(Time.iso(Time.now + tonumber(valid_days) * 86400000), 1, 10)
elseif last_day ~= '' then
  token['until'] = last_day
end
if projects ~= '' then
  token.projects = projects
end
if jobs ~= '' then
  token.jobs = jobs
end
stored = cjson.encode(token)
redis.call('HSET', tokens, name, stored)
redis.call('HDEL', last_used, name)
return { 'OK', stored }
