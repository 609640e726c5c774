-- create_join_token: stores a join token, and deletes old ones. Repeating it changes nothing.
-- Returns {OK, the token}; {SAME, the token}; {FULL}: its project has too many valid tokens
local Clock = require 'lib.clock'
local Time = require 'lib.time'

-- `labels` is JSON. `only_name` is the only name that may join with it, or ''. Expired tokens stay for `kept_seconds`.
-- `digest_field` is digest, or serverDigest, which no version accepts from an agent. `project` is nil for default.
local tokens = KEYS[8]
local id, digest, labels, valid_seconds, uses, only_name = unpack(ARGV, 3, 8)
local most, kept_seconds, digest_field = tonumber(ARGV[9]), tonumber(ARGV[10]), ARGV[11]
local project = ARGV[12] ~= '' and ARGV[12] or nil

local stored = redis.call('HGET', tokens, id)
if stored then
  return { 'SAME', stored }
end
-- Spent tokens are kept for a while, so that a refusal can say why; but they never keep a new one out.
local all, forget_before = redis.call('HGETALL', tokens), Time.iso(Time.now - kept_seconds * 1000)
local ages, count = not Clock.deletion_waits(), 0
for at = 1, #all, 2 do
  local readable, old = pcall(cjson.decode, all[at + 1])
  if not readable or ages and old.expiresAt < forget_before
    or #all / 2 >= most and old.project == project
    and (old.revokedAt or old.used >= old.uses or ages and old.expiresAt <= Time.stamp) then
    redis.call('HDEL', tokens, all[at])
  elseif old.project == project then
    count = count + 1
  end
end
if count >= most then
  return { 'FULL' }
end
stored = cjson.encode({
  [digest_field] = digest, labels = labels, expiresAt = Time.iso(Time.now + tonumber(valid_seconds) * 1000),
  uses = tonumber(uses), used = 0, reuse = only_name ~= '' and only_name or nil,
  createdAt = Time.stamp, createdBy = by, project = project,
})
redis.call('HSET', tokens, id, stored)
return { 'OK', stored }
