-- rewind: lets the times of a schedule count from another time, after the clock was wrong. Repeating it changes nothing.
-- Returns OK; STALE_STATE: it was changed or deleted; FENCED: the epoch is old
local History = require 'lib.history'
local Hooks = require 'hooks'
local Leader = require 'lib.leader'
local Time = require 'lib.time'

-- The caller saw `revision` and the last time `seen`. `last` and `following` are its times from now on, and `look` is when
-- to check it (ms, '' for never). `ran` are the times that have run before they came, written as in fire.lua.
local epoch_key, schedules, schedule, history = unpack(KEYS, 8, 11)
local epoch, id, revision, seen, last, following, look, ran = unpack(ARGV, 3, 10)

if Leader.reject_if_stale(epoch_key, epoch) then
  return 'FENCED'
end
local old_revision, old_last, old_waiting = hmget(schedule, 'revision', 'last', 'waiting')
if old_revision ~= revision or old_last ~= seen then
  return 'STALE_STATE'
end
redis.call('HSET', schedule, 'ranEarly', ran)
if last == seen then
  return 'OK'
end
-- Times that have not come yet stop waiting. Runs that people have asked for keep their turn.
local waiting, newest = {}, string.gsub(last, '[-:]', '')
for time in string.gmatch(old_waiting or '', '%S+') do
  if time <= newest or not string.match(time, 'Z$') then
    waiting[#waiting + 1] = time
  end
end
redis.call('HSET', schedule, 'since', last, 'last', last, 'next', following, 'looksAt', look,
  'waiting', table.concat(waiting, ' '), 'rewoundFrom', last < seen and seen or '')
redis.call('RPUSH', history, '{"at":"' .. Time.stamp .. '","verb":"rewind","by":' .. History.author.json
  .. ',"since":"' .. last .. '"}')
redis.call('ZADD', schedules, waiting[1] and Time.now or tonumber(look) or math.huge, id)
Hooks.moved.schedule(schedule, id, last)
return 'OK'
