-- Wakes those who wait for a change of a task.

-- Sends a hint to those who wait for this change of a task, and removes their watches (watch.lua). `watches` is the
-- task's field of that name; callers read it with their other fields, so that tasks without it cost no command.
-- A hint that Redis refuses must not stop the script: its watcher also polls.
local function wake(id, task, watches, ended)
  local left = {}
  for kind, watcher in string.gmatch(watches, '(%l+):(%S+)') do
    if ended or kind == 'change' then
      redis.pcall('RPUSH', space .. 'hints:' .. watcher, kind .. ':' .. id)
      redis.pcall('PEXPIRE', space .. 'hints:' .. watcher, 10000)
    else
      left[#left + 1] = kind .. ':' .. watcher
    end
  end
  local text = table.concat(left, ' ')
  if text == '' then
    redis.call('HDEL', task, 'watches')
  elseif text ~= watches then
    redis.call('HSET', task, 'watches', text)
  end
end

return { wake = wake }
