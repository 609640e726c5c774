-- report_and_start: a busy joined agent reports results and asks the start gate, with one write to the disk.
-- KEYS    those of report, then those of start from 8 on
-- ARGV    those of report, then those of start from 3 on, then the number of attempts to start
-- Returns {the answer of report, the answer of start}
local Report = require 'report'
local Start = require 'start'
local Tools = require 'lib.tools'

local count = tonumber(table.remove(ARGV))
local start_keys, start_args = Tools.cut_tail(KEYS, 8, 9 + 2 * count), Tools.cut_tail(ARGV, 3, 5 + 2 * count)
local reported = Report.run(KEYS, ARGV)
return { reported, Start.run(start_keys, start_args) }
