-- timeline_runs: returns the newest run in each period of a job or a schedule. Writes nothing.
-- ARGV    3 'job' or 'schedule'  4 its id  5 since when (ms)  6 the length of a period (ms)
--         7 the projects, as for `among`
--         then more runs to return, like `task:<id>`
-- Returns JSON: the runs as in read_runs.lua, each with its `agents`
local Shared = require 'shared'
local Time = require 'lib.time'

local key, since, period = space .. ARGV[3] .. ':' .. ARGV[4], tonumber(ARGV[5]), tonumber(ARGV[6])
local newest, wanted, found = {}, {}, {}
if ARGV[3] == 'job' then
  for from = since, tonumber(Time.now), period do
    local last, first = string.format('(%.0f', from + period), string.format('%.0f', from)
    newest[from] = redis.call('ZREVRANGEBYSCORE', key .. ':runs', last, first, 'LIMIT', 0, 1)[1]
  end
else
  local first = Time.iso(since)
  for _, text in ipairs(redis.call('LRANGE', key .. ':history', 0, -1)) do
    if string.sub(text, 8, 31) >= first then
      local at, kind, id = string.match(text, '^{"at":"([^"]*)","outcome":"fired".-"(%l+)Id":"([^"]*)"')
      if at then
        newest[math.floor(Time.instant(at) / period)] = kind .. ':' .. id
      end
    end
  end
end
for _, name in pairs(newest) do
  wanted[name] = true
end
for i = 8, #ARGV do
  wanted[ARGV[i]] = true
end
for name in pairs(wanted) do
  found[#found + 1] = Shared.is_visible(ARGV[7], name) and Shared.read_run(name, 'agents') or nil
end
return cjson.encode(found)
