-- renew_pieces: gives ended runs their pieces under the present rule. move_records.lua does that for unfinished ones.
-- Returns OK
local Records = require 'stage5_ops.automation.open_work.scripts.records'

-- Each run has its name, its field `piece` or '' if it does no work of its job, and the `keying` of the rule.
for at = 3, #ARGV, 3 do
  local name, piece, keying = unpack(ARGV, at, at + 2)
  local created, text = hmget(space .. name, 'createdAt', 'piece')
  local old = decoded(text)
  if created and not (old.id and redis.call('ZSCORE', Records.unfinished, old.job .. ' ' .. old.id .. ' ' .. name)) then
    redis.call('HSET', space .. name, piece ~= '' and 'piece' or 'noPieceUnder', piece ~= '' and piece or keying)
  end
end
return 'OK'
