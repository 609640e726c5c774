-- exchange: a busy agent of stage 1 reports results and claims the next tasks, in one round trip.
-- KEYS    those of report, then 8-12 of claim
-- ARGV    those of report, then 3-5 of claim
-- Returns {the answer of report, the answer of claim}
local Claim = require 'claim'
local Report = require 'report'
local Tools = require 'lib.tools'

local claim_keys, claim_args = Tools.cut_tail(KEYS, 8, 12), Tools.cut_tail(ARGV, 3, 5)
local reported = Report.run(KEYS, ARGV)
return { reported, Claim.run(claim_keys, claim_args) }
