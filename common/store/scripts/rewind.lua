-- rewind: lets the times of a schedule count from another time, after the clock was wrong. Repeating it changes nothing.
-- KEYS    8 leader:epoch  9 schedules:next  10 the schedule's hash  11 its history
-- ARGV    3 epoch  4 id  5 revision and 6 last time, as the caller saw them
--         7 its last and 8 its next time from now on  9 when to check it (ms, '' for never)
--         10 times that have run before they came, written as in fire.lua
-- Returns OK; STALE_STATE: it was changed or deleted; FENCED: the epoch is old
local History = require 'lib.history'
local Leader = require 'lib.leader'
local Time = require 'lib.time'
local Timers = require 'stage5.timers'

local id, revision, seen, last, following, look, ran = unpack(ARGV, 4, 10)
if Leader.fenced(KEYS[8], ARGV[3]) then
  return 'FENCED'
end
local found = { fields(KEYS[10], 'revision', 'last', 'waiting') }
if found[1] ~= revision or found[2] ~= seen then
  return 'STALE_STATE'
end
redis.call('HSET', KEYS[10], 'ranEarly', ran)
if last == seen then
  return 'OK'
end
-- Times that have not come yet stop waiting. Runs that people have asked for keep their turn.
local waiting, newest = {}, string.gsub(last, '[-:]', '')
for time in string.gmatch(found[3] or '', '%S+') do
  if time <= newest or not string.match(time, 'Z$') then
    waiting[#waiting + 1] = time
  end
end
redis.call('HSET', KEYS[10], 'since', last, 'last', last, 'next', following, 'looksAt', look,
  'waiting', table.concat(waiting, ' '), 'rewoundFrom', last < seen and seen or '')
redis.call('RPUSH', KEYS[11], '{"at":"' .. Time.stamp .. '","verb":"rewind","by":' .. History.author.json .. ',"since":"' .. last .. '"}')
redis.call('ZADD', KEYS[9], waiting[1] and Time.now or tonumber(look) or math.huge, id)
Timers.on_rewind(KEYS[10], id, string.format('%.0f', Time.instant((string.gsub(last, 'Z$', '.000Z'))) / 1000))
return 'OK'
