-- exchange: a busy agent of stage 1 reports results and claims the next tasks, in one round trip.
-- `report` and `claim` are the scripts of these names, as functions of their KEYS and ARGV.
-- KEYS    those of report, then 8-12 of claim
-- ARGV    those of report, then 3-5 of claim
-- Returns {the answer of report, the answer of claim}
local claim_keys, claim_args = cut_tail(KEYS, 8, 12), cut_tail(ARGV, 3, 5)
local reported = report(KEYS, ARGV)
return { reported, claim(claim_keys, claim_args) }
