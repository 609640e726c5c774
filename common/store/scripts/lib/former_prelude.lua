-- The names of the prelude until 0.14.0, for the scripts of other packages that require nothing. dts does not use them.
local Agents = require 'lib.agents'
local Attempts = require 'lib.attempts'
local Deadlines = require 'lib.deadlines'
local History = require 'lib.history'
local Leader = require 'lib.leader'
local Queue = require 'lib.queue'
local Status = require 'lib.status'
local Time = require 'lib.time'
local Tools = require 'lib.tools'
local Watches = require 'lib.watches'

local seen_entry, quarantined, wake = Agents.seen_entry, Agents.quarantined, Watches.wake
local last_attempt, next_attempt, append = Attempts.last_attempt, Attempts.next_attempt, Attempts.append
local hold, let_go = Attempts.add_in_flight, Attempts.remove_in_flight
local forget_result, give_up = Attempts.forget_result, Attempts.record_dead_task
local set_deadline, restart_deadline = Deadlines.set_deadline, Deadlines.restart_deadline
local deadline, too_late = Deadlines.deadline, Deadlines.too_late
local by_json, entry, where_of = cjson.encode(by), History.entry, History.agent_json
local start_entry, record_start = History.start_entry, History.record_start
local LAST_EPOCH, fence_silent_leaders, fenced = Leader.LAST_EPOCH, Leader.fence_silent_leaders, Leader.reject_if_stale
local forget_id, ready, ready_at, ring = Queue.forget_id, Queue.add_ready, Queue.add_ready_at, Queue.send_wakeup
local LOOK_AGAIN, turn, wait_in_turn = Queue.RECHECK_MS, Queue.due_and_priority, Queue.enqueue
local index, final, begin, move = Status.index, Status.final, Status.startable, Status.move
local clock, now, now_text, stamp = Time.clock, Time.now, Time.now_text, Time.stamp
local iso, instant, began = Time.iso, Time.instant, Time.iso_ago
local set_lock, skip_disk, cut_tail = Tools.set_lock, Tools.skip_disk, Tools.cut_tail

-- Unlike `hmget`, it returns a list.
local function fields(key, ...)
  local found = redis.pcall('HMGET', key, ...)
  return found.err and {} or found
end
