-- timeline_runs: returns the newest run in each period of a job or a schedule. Writes nothing.
-- Returns JSON: the runs as in read_runs.lua, each with its `agents`
local Shared = require 'stage5_ops.history.runs.scripts.shared'
local Time = require 'lib.time'

-- `owner_kind` is 'job' or 'schedule'. Times are in ms, `projects` is as for `among`, and runs are like `task:<id>`.
local owner_kind, owner_id, since, period, projects = ARGV[3], ARGV[4], tonumber(ARGV[5]), tonumber(ARGV[6]), ARGV[7]
local more_runs = {}
for at = 8, #ARGV do
  more_runs[at - 7] = ARGV[at]
end

local key = space .. owner_kind .. ':' .. owner_id
local newest, wanted, found = {}, {}, {}
if owner_kind == 'job' then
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
for _, name in ipairs(more_runs) do
  wanted[name] = true
end
for name in pairs(wanted) do
  found[#found + 1] = Shared.is_visible(projects, name) and Shared.read_run(name, 'agents') or nil
end
return cjson.encode(found)
