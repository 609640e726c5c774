-- create_join_token: stores a join token, and deletes old ones. Repeating it changes nothing.
-- KEYS    8 join:tokens
-- ARGV    3 its id  4 its hash  5 its labels as JSON  6 for how many seconds it is valid  7 how often it can be used
--         8 the only name that may join with it, or ''  9 the most tokens  10 for how many seconds expired ones are kept
--         11 the field for its hash: digest, or serverDigest, which no version accepts from an agent
--         12 its project, or '' for default
-- Returns {OK, the token}; {SAME, the token}; {FULL}: its project has too many valid tokens
local Clock = require 'lib.clock'
local Time = require 'lib.time'

local stored = redis.call('HGET', KEYS[8], ARGV[3])
if stored then
  return { 'SAME', stored }
end
-- Spent tokens are kept for a while, so that a refusal can say why; but they never take the place of a new one.
local all, forget_before = redis.call('HGETALL', KEYS[8]), Time.iso(Time.now - tonumber(ARGV[10]) * 1000)
local most, ages = tonumber(ARGV[9]), not Clock.deletion_waits()
local project, count = ARGV[12] ~= '' and ARGV[12] or nil, 0
for at = 1, #all, 2 do
  local readable, old = pcall(cjson.decode, all[at + 1])
  if not readable or ages and old.expiresAt < forget_before
    or #all / 2 >= most and old.project == project
    and (old.revokedAt or old.used >= old.uses or ages and old.expiresAt <= Time.stamp) then
    redis.call('HDEL', KEYS[8], all[at])
  elseif old.project == project then
    count = count + 1
  end
end
if count >= most then
  return { 'FULL' }
end
stored = cjson.encode({
  [ARGV[11]] = ARGV[4], labels = ARGV[5], expiresAt = Time.iso(Time.now + tonumber(ARGV[6]) * 1000), uses = tonumber(ARGV[7]),
  used = 0, reuse = ARGV[8] ~= '' and ARGV[8] or nil, createdAt = Time.stamp, createdBy = by, project = project,
})
redis.call('HSET', KEYS[8], ARGV[3], stored)
return { 'OK', stored }
