-- submit: creates PENDING tasks. A repeated request returns the task that exists already.
-- KEYS    8-12 as in create_task.lua
--         then per task: hash, history, request (without a requestId: the hash again)
-- ARGV    3 the most tasks that may wait  4 '1' if the quotas of stage 5 apply  5 the budget of a run
--         then per task: id, digest, requestId or '', number of fields, field, value, ...
-- Returns per task {answer, task id}, and the reason if stage 5 answers FULL
--         OK; SAME: it exists, with the same body; CONFLICT: it exists, with another body; FULL: too many tasks wait;
--         NOT_FOUND: it needs a task that does not exist, and the id is that task's;
--         STALE_STATE: from `stage5.refuse_task`
local Borders = require 'stage5.borders'
local Descendants = require 'stage5.descendants'
local NewTask = require 'lib.new_task'
local Quotas = require 'stage5.quotas'
local Runs = require 'stage5.runs'
local Status = require 'lib.status'

local room = tonumber(ARGV[3]) - redis.call('ZCARD', Status.index.PENDING)
local answers = {}
local at, k = 6, 13

-- Returns the answer for a task that exists already, else nil.
local function existing(task, request, digest, id, request_id, from, to)
  if request_id ~= '' then
    local known = redis.call('GET', request)
    if known then
      local known_id, known_digest = string.match(known, '^(%S+) (%S+)$')
      if not Borders.is_foreign(space .. 'task:' .. known_id, from, to) then
        return { known_digest == digest and 'SAME' or 'CONFLICT', known_id }
      elseif not Borders.free_request(space .. 'task:' .. known_id, request) then
        return { 'CONFLICT', id }
      end
    end
  end
  if redis.call('EXISTS', task) == 1 then
    local known = { fields(task, 'digest', 'requestId') }
    -- A task has only one requestId. A second one could not be stored.
    local same = known[1] == digest and (request_id == '' or known[2] == request_id)
    return { same and not Borders.is_foreign(task, from, to) and 'SAME' or 'CONFLICT', id }
  end
end

-- Returns the answer for a task that needs a task which does not exist, else nil.
local function unknown_need(task, id, from, to)
  for i = from, to, 2 do
    if ARGV[i] == 'needs' then
      for _, need in ipairs(decoded(ARGV[i + 1])) do
        local needed = string.sub(task, 1, -#id - 1) .. need
        if not fields(needed, 'status') or Borders.is_foreign(needed, from, to) then
          return { 'NOT_FOUND', need }
        end
      end
    end
  end
end

while at <= #ARGV do
  local id, digest, request_id, count = ARGV[at], ARGV[at + 1], ARGV[at + 2], tonumber(ARGV[at + 3])
  local task, history, request = KEYS[k], KEYS[k + 1], KEYS[k + 2]
  local answer = existing(task, request, digest, id, request_id, at + 4, at + 3 + count)
  if not answer and room <= 0 then
    answer = { 'FULL', id }
  end
  answer = answer or Runs.refuse_task(id, request_id, at + 4, at + 3 + count)
    or unknown_need(task, id, at + 4, at + 3 + count)
  answer = answer or ARGV[4] == '1' and Quotas.refuse_over_quota(id, at + 4, at + 3 + count, 1)
  local parent, attempt = Borders.submitter_of(at + 4, at + 3 + count)
  answer = answer or parent and Descendants.admit_descendant('task', id, parent, attempt, 1, ARGV[3], ARGV[5])
  if not answer then
    NewTask.create(task, history, id, digest, request_id, at + 4, at + 3 + count)
    if request_id ~= '' then
      redis.call('SET', request, id .. ' ' .. digest)
    end
    room = room - 1
    answer = { 'OK', id }
  end
  answers[#answers + 1] = answer
  at, k = at + 4 + count, k + 3
end
return answers
