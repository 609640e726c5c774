-- allow_again: lets the caller's next start of some work pass, although its job has `once`.
-- Returns OK; NOT_FOUND: there is no such job with `once`
local Once = require 'stage5_ops.automation.open_work.scripts.once'

local job, work, seconds = unpack(ARGV, 3, 5)

if not hmget(space .. 'work:' .. job, 'once') then
  return 'NOT_FOUND'
end
Once.allow_again(job, work, seconds)
return 'OK'
