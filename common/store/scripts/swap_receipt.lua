-- swap_receipt: replaces the receipt of a request, if it is the expected one. Repeating it changes nothing.
-- Returns the receipt that is stored afterwards

-- '' stands for no receipt. `keep` is in seconds.
local receipt = KEYS[8]
local expected, new, keep = unpack(ARGV, 3, 5)

local stored = redis.call('GET', receipt) or ''
if stored ~= expected then
  return stored
elseif new == '' then
  redis.call('UNLINK', receipt)
else
  redis.call('SET', receipt, new, 'EX', keep)
end
return new
