-- The warning of a task whose descendants have failed. Its line is also in the field `subtaskWarning`, which outlasts a
-- retry. A descendant has the field `warnedOf` from its failure until its success.
local Archive = require 'stage5_ops.history.archive.scripts.archive'
local Status = require 'lib.status'
local Warnings = require 'stage5_ops.base.store.scripts.warnings'

local NAMED = 5

-- Adds the descendant `id` to the warning of an ancestor, or removes it. `change` is 1 or -1.
local function count_in(ancestor, id, change)
  local old = hmget(ancestor, 'subtaskWarning')
  local count, ids = (decoded(old).count or 0) + change, {}
  for _, other in ipairs(decoded(old).ids or {}) do
    ids[#ids + 1] = other ~= id and other or nil
  end
  ids[#ids + 1] = change > 0 and #ids < NAMED and id or nil
  if old then
    Warnings.withdraw(ancestor, old)
    redis.call('HDEL', ancestor, 'subtaskWarning')
  end
  if count > 0 then
    local line = cjson.encode({ kind = 'subtask-failed', count = count, ids = ids, message = 'a subtask failed' }) .. '\n'
    redis.call('HSET', ancestor, 'subtaskWarning', line)
    Warnings.add_warnings(ancestor, line)
  end
end

-- Called when a task of a family has ended. A cancel counts only below a parent that has succeeded, because any other
-- parent is cancelled too, or can react. The steps of child runs count as ancestors.
local function on_end(task, after)
  local id, counted, cause, step = hmget(task.key, 'submittedBy', 'warnedOf', 'cause', 'itemOf')
  local fine = after == 'SUCCESS' or cause == 'ok'
  if counted and fine then
    redis.call('HDEL', task.key, 'warnedOf')
  elseif id and not (counted or fine or cause or step)
    and (after == 'FAILED' or hmget(space .. 'task:' .. id, 'status') == 'SUCCESS') then
    redis.call('HSET', task.key, 'warnedOf', 1)
  else
    return
  end
  local below = task.ancestry
  while id do
    local key = space .. 'task:' .. id
    local path, status, stub, parent, workflow = hmget(key, 'ancestry', 'status', 'stub', 'submittedBy', 'workflow')
    if stub or not path or #path >= #below or string.sub(below, 1, #path) ~= path then
      return
    end
    count_in(key, task.id, fine and -1 or 1)
    if Status.final[status] then
      Archive.queue_for_archive(id, key)
    end
    local run = workflow and space .. 'workflow:' .. workflow or key
    id, below = parent or hmget(run, 'submittedBy') or hmget(run, 'parent'), path
  end
end

return { on_end = on_end }
