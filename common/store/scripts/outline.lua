-- outline: returns just enough about many tasks to count and sort them, as one text, which is much faster to read.
-- KEYS    8 what the keys of their hashes begin with
-- ARGV    3 their names, separated by blanks  4 the createdAt of their workflow, whose id a later one can have
-- Returns per task "status,mark,start,end", separated by blanks (see TaskOutline); nil if one of them is not in Redis
local found = {}
for name in string.gmatch(ARGV[3], '%S+') do
  local status, stub, cause, warnings, child, started, finished, created = fields(KEYS[8] .. name,
    'status', 'stub', 'cause', 'warnings', 'child', 'startedAt', 'finishedAt', 'createdAt')
  if not status or stub or created ~= ARGV[4] then
    return false
  end
  local mark = ''
  if status == 'CANCELLED' and (cause or '') ~= '' then
    mark = 'skipped'
  elseif status == 'SUCCESS' and (warnings or '') ~= '' then
    mark = 'warned'
  elseif status == 'PENDING' and child and (started or '') ~= '' then
    mark = 'running'
  end
  found[#found + 1] = status .. ',' .. mark .. ',' .. (started or '') .. ',' .. (finished or '')
end
return table.concat(found, ' ')
