-- create_token: stores a token. Repeating it changes nothing, even after the token was revoked.
-- KEYS    8 tokens  9 tokens:used  10 tokens:revoked:<its hash>
-- ARGV    3 its name  4 its role  5 its hash  6 for how many days it is valid; 0: no limit  7 the most tokens
--         8 the job patterns of a runner, separated by commas; otherwise ''  9 its projects, likewise
--         10 its last day if ARGV[6] is 0, or ''
-- Returns {OK, the token}; {SAME, the token}: it exists with this hash; {CONFLICT}: the name is taken;
--         {TERMINAL}: it was revoked; {FULL}: there are too many tokens
local Shared = require 'shared'
local Time = require 'lib.time'

if redis.call('EXISTS', KEYS[10]) == 1 then
  return { 'TERMINAL' }
end
local stored = redis.call('HGET', KEYS[8], ARGV[3])
if stored then
  return string.find(stored, ARGV[5], 1, true) and { 'SAME', stored } or { 'CONFLICT' }
end
-- The limit counts only tokens with the same projects, so that no team can use it up for the others.
local alike = 0
for _, other in pairs(Shared.json_entries(KEYS[8])) do
  alike = alike + ((other.projects or '') == ARGV[9] and 1 or 0)
end
if alike >= tonumber(ARGV[7]) then
  return { 'FULL' }
end
local token = { role = ARGV[4], digest = ARGV[5], createdAt = Time.stamp, createdBy = by }
if ARGV[6] ~= '0' then
  token['until'] = string.sub(Time.iso(Time.now + tonumber(ARGV[6]) * 86400000), 1, 10)
elseif ARGV[10] ~= '' then
  token['until'] = ARGV[10]
end
if ARGV[9] ~= '' then
  token.projects = ARGV[9]
end
if ARGV[8] ~= '' then
  token.jobs = ARGV[8]
end
stored = cjson.encode(token)
redis.call('HSET', KEYS[8], ARGV[3], stored)
redis.call('HDEL', KEYS[9], ARGV[3])
return { 'OK', stored }
