-- report_and_start: a busy joined agent reports results and asks the start gate, with one write to the disk.
-- `report` and `start` are the scripts of these names, as functions of their KEYS and ARGV.
-- KEYS    those of report, then those of start from 8 on
-- ARGV    those of report, then those of start from 3 on, then the number of attempts to start
-- Returns {the answer of report, the answer of start}
local count = tonumber(table.remove(ARGV))
local start_keys, start_args = cut_tail(KEYS, 8, 9 + 2 * count), cut_tail(ARGV, 3, 5 + 2 * count)
local reported = report(KEYS, ARGV)
return { reported, start(start_keys, start_args) }
