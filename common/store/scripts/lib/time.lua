-- The time of Redis, which stands still during a script, and its text in ISO 8601.

local clock = redis.call('TIME')
local seconds, microseconds = clock[1], clock[2]
local now = seconds * 1000 + math.floor(microseconds / 1000)

-- `now` as a score. Redis would convert a number to text for each command, in the slow way that fractions need.
local now_text = seconds .. string.sub('00000' .. microseconds, -6, -4)

-- Converts ms since 1970 to ISO 8601 text. The algorithm for the date, and its inverse in `instant`, are from
-- http://howardhinnant.github.io/date_algorithms.html#civil_from_days
local function iso(ms)
  local floor = math.floor
  local days = floor(ms / 86400000)
  local rest = ms - days * 86400000
  local z = days + 719468
  local era = floor(z / 146097)
  local doe = z - era * 146097
  local yoe = floor((doe - floor(doe / 1460) + floor(doe / 36524) - floor(doe / 146096)) / 365)
  local doy = doe - (365 * yoe + floor(yoe / 4) - floor(yoe / 100))
  local mp = floor((5 * doy + 2) / 153)
  local month = mp < 10 and mp + 3 or mp - 9
  local year = yoe + era * 400 + (month <= 2 and 1 or 0)
  return string.format('%04d-%02d-%02dT%02d:%02d:%02d.%03dZ', year, month,
    doy - floor((153 * mp + 2) / 5) + 1, floor(rest / 3600000), floor(rest / 60000) % 60,
    floor(rest / 1000) % 60, rest % 1000)
end

local stamp = iso(now)

-- Converts text from `iso` back to ms. Returns nil for any other text.
local function instant(text)
  local floor = math.floor
  local year, month, day, hour, minute, second, ms =
    string.match(text, '^(%d%d%d%d)-(%d%d)-(%d%d)T(%d%d):(%d%d):(%d%d)%.(%d%d%d)Z$')
  if not year then
    return
  end
  local y = month + 0 <= 2 and year - 1 or year + 0
  local era = floor(y / 400)
  local yoe = y - era * 400
  local doy = floor((153 * (month + (month + 0 > 2 and -3 or 9)) + 2) / 5) + day - 1
  local days = era * 146097 + yoe * 365 + floor(yoe / 4) - floor(yoe / 100) + doy - 719468
  return days * 86400000 + hour * 3600000 + minute * 60000 + second * 1000 + ms
end

-- Returns the time `ago` ms ago as ISO 8601 text.
local function iso_ago(ago)
  return ago == '0' and stamp or iso(now - (tonumber(ago) or 0))
end

return { clock = clock, now = now, now_text = now_text, iso = iso, stamp = stamp, instant = instant, iso_ago = iso_ago }
