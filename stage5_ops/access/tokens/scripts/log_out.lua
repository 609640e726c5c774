-- log_out: remembers that the user of a console's session has logged out. It can be repeated.
-- KEYS    8 tokens:logout:<the session>
-- ARGV    3 for how many seconds
-- Returns OK
redis.call('SET', KEYS[8], '1')
delete_after(KEYS[8], ARGV[3] * 1000)
return 'OK'
