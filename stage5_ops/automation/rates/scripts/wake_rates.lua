-- wake_rates: puts the tasks whose rates allow a start into the queue. `assign` checks again, so anybody may repeat this.
-- Returns {the time, the time of the next check or '' if no task waits}, in ms
local RateLines = require 'stage5_ops.automation.rates.scripts.rate_lines'
local Rates = require 'stage5_ops.automation.rates.scripts.rates'
local Time = require 'lib.time'

-- The time that the caller's last call has returned, or ''. The script finds the tasks, so it builds their keys.
local last_call = tonumber(ARGV[3])

Rates.forget_old_starts()
if not last_call or last_call > Time.now then
  RateLines.reset_times()
end
return { Time.now_text, RateLines.check_lines() or '' }
