-- outline: returns just enough about many tasks to count and sort them, as one text, which is much faster to read.
-- Returns per task "status,mark,start,end", separated by blanks (see TaskOutline); nil if one of them is not in Redis

-- `names` are separated by blanks. The workflow's createdAt distinguishes it from a later one with its id.
local task_prefix, names, workflow_created = KEYS[8], ARGV[3], ARGV[4]

local found = {}
for name in string.gmatch(names, '%S+') do
  local status, stub, cause, warnings, child, started, finished, created = hmget(task_prefix .. name,
    'status', 'stub', 'cause', 'warnings', 'child', 'startedAt', 'finishedAt', 'createdAt')
  if not status or stub or created ~= workflow_created then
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
