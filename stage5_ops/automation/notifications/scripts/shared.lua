-- The queues of receivers. Only the first notification of a queue is sent, so none overtakes another.
local Time = require 'lib.time'

local base, prefix = space .. 'notifications:', space .. 'notification:'
local names, sending = base .. 'queues', base .. 'sending'

local function queue_key(queue)
  return base .. 'queue:' .. queue
end

local function timers_key(project)
  return base .. 'next:' .. project
end

-- Returns what the notifications of one queue have in common. The right to use a secret depends on the job.
-- Runs must not delay problems, a hold must not keep back its own message, and a test waits for nothing.
local function receiver_of(id, project, lane)
  local event, about, url, default, headers, job = hmget(prefix .. id, 'event', 'about', 'url', 'default', 'headers', 'job')
  lane = event == 'test' and id or lane
  if string.find(event or '', '^system%.') then
    lane = about == 'on-hold' and about or 'problems'
  end
  return table.concat({ project, lane, url or '', default or '', job or '', headers or '' }, ' ')
end

-- Returns the score of a queue whose first notification is due at `at`. Tests and problems get the next free sender.
local function turn_of(id, at)
  local event = hmget(prefix .. id, 'event') or ''
  local is_urgent = event == 'test' or string.find(event, '^system%.')
  return is_urgent and tonumber(at) <= Time.now and 0 or at
end

local function is_approval(id)
  return string.find(hmget(prefix .. id, 'event') or '', '%.approval$')
end

local function waits_for_summary(receiver)
  local queue = hmget(names, receiver)
  local first = queue and redis.call('LINDEX', queue_key(queue), 0)
  return first and hmget(prefix .. first, 'awaitsSummary')
end

-- A queue is named after its first notification, which can move on to another new queue.
local function new_queue_id(id)
  return hmget(names, id) and id .. '.job' or id
end

local function append_to(receiver, id, project, due_at)
  local queue = hmget(names, receiver) or new_queue_id(id)
  redis.call('HSET', prefix .. id, 'queue', queue)
  if redis.call('RPUSH', queue_key(queue), id) == 1 then
    redis.call('HSET', names, receiver, queue, queue, receiver)
    redis.call('SADD', sending, project)
    due_at = turn_of(id, due_at)
  else
    -- A receiver that works again should not wait an hour for the new message.
    due_at = hmget(prefix .. redis.call('LINDEX', queue_key(queue), 0), 'notBefore')
  end
  if due_at then
    redis.call('ZADD', timers_key(project), 'LT', due_at, queue)
  end
end

local function append(id, project, due_at)
  local receiver = receiver_of(id, project, 'runs')
  -- Webhooks get no summaries, so they get approvals in order with the other events.
  if is_approval(id) and waits_for_summary(receiver) then
    receiver = receiver_of(id, project, 'approvals')
  end
  append_to(receiver, id, project, due_at)
end

-- Moves a waiting notification to the queue of its job. Only with `due_at` does it create that queue.
-- Returns the queue that it has left and its project, or nothing.
local function move_to_job(id, due_at)
  local source, queue, project, state = hmget(prefix .. id, 'source', 'queue', 'project', 'state')
  if not source or state ~= 'waiting' then
    return
  end
  project = project or 'default'
  local receiver = receiver_of(id, project, 'job:' .. source)
  local of_job = hmget(names, receiver)
  if of_job == queue or not (of_job or due_at) then
    return
  end
  redis.call('LREM', queue_key(queue), 1, id)
  append_to(receiver, id, project, due_at or Time.now_text)
  return queue, project
end

-- No notification may overtake the waiting repeats of its job. Returns whether it was moved behind them.
local function follow_its_job(id)
  return move_to_job(id) ~= nil
end

-- Marks the first notification of a queue as waiting for a summary. The approvals among the `most` behind it, and all
-- later ones, get a queue of their own.
local function let_approvals_pass(id, most)
  local queue, project = hmget(prefix .. id, 'queue', 'project')
  if not queue or is_approval(id) or redis.call('HSETNX', prefix .. id, 'awaitsSummary', 1) == 0 then
    return
  end
  for _, other in ipairs(redis.call('LRANGE', queue_key(queue), 1, most)) do
    if is_approval(other) then
      redis.call('LREM', queue_key(queue), 1, other)
      append(other, project or 'default', Time.now_text)
    end
  end
end

-- Moves a project's new notifications to their queues, oldest first.
local function enqueue_new(project)
  local new = {}
  local due = base .. (project == 'default' and 'due' or 'due:of:' .. project)
  local found = redis.call('ZRANGE', due, 0, -1, 'WITHSCORES')
  for i = 1, #found, 2 do
    local state, created, queue = hmget(prefix .. found[i], 'state', 'createdAt', 'queue')
    if state == 'waiting' and not queue then
      new[#new + 1] = { id = found[i], due_at = found[i + 1], order = (created or '') .. found[i] }
    end
  end
  redis.call('DEL', due)
  redis.call('SREM', base .. 'projects', project)
  table.sort(new, function(a, b) return a.order < b.order end)
  for _, notification in ipairs(new) do
    append(notification.id, project, notification.due_at)
  end
end

-- Makes the first waiting notification of a queue due, and returns its id. Deletes a queue that has none.
local function advance(queue, project)
  local id = redis.call('LINDEX', queue_key(queue), 0)
  while id do
    if hmget(prefix .. id, 'state') ~= 'waiting' then
      redis.call('LPOP', queue_key(queue))
    elseif not follow_its_job(id) then
      break
    end
    id = redis.call('LINDEX', queue_key(queue), 0)
  end
  if id then
    redis.call('ZADD', timers_key(project), turn_of(id, Time.now_text), queue)
    return id
  end
  redis.call('HDEL', names, queue, hmget(names, queue) or queue)
  redis.call('ZREM', timers_key(project), queue)
  if redis.call('EXISTS', timers_key(project)) == 0 then
    redis.call('SREM', sending, project)
  end
end

-- Moves the first notification of a queue, which waits until `due_at`, out of the way of other jobs.
local function let_other_jobs_pass(id, due_at)
  local queue, project = move_to_job(id, string.format('%.0f', due_at))
  if queue then
    advance(queue, project)
  end
end

return {
  prefix = prefix,
  queue_key = queue_key,
  timers_key = timers_key,
  enqueue_new = enqueue_new,
  let_approvals_pass = let_approvals_pass,
  let_other_jobs_pass = let_other_jobs_pass,
  follow_its_job = follow_its_job,
  advance = advance,
}
