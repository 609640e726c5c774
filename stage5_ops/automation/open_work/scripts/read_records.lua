-- read_records: returns some records. Writes nothing.
-- Returns for each {the record, one of its unfinished runs (both as JSON or ''), 1 if it waits in a plan or else 0}
local Records = require 'stage5_ops.automation.open_work.scripts.records'

-- The arguments are pairs of the ids of a job and of its work.
local rows = {}
for at = 3, #ARGV, 2 do
  local job, id = ARGV[at], ARGV[at + 1]
  local name = Records.running(job, id)[1]
  local text = redis.call('HGET', Records.key_of(job, 'records'), id)
  local is_planned = redis.call('SISMEMBER', Records.key_of(job, 'planned'), id)
  table.insert(rows, { text or '', name and cjson.encode(Records.run_named(name)) or '', is_planned })
end
return rows
