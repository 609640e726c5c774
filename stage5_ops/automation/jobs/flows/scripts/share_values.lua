-- share_values: stores values that many tasks of a workflow get. They are deleted when the workflow leaves Redis, so
-- nothing is stored if it has left already.
-- KEYS    8 the workflow's hash  9 its shared values
-- ARGV    3 the name of these values  4 their part of `env` and 5 of `kwargs`, as JSON
-- Returns nothing
if redis.call('HEXISTS', KEYS[8], 'spec') == 1 then
  redis.call('HSETNX', KEYS[9], ARGV[3] .. ':env', ARGV[4])
  redis.call('HSETNX', KEYS[9], ARGV[3] .. ':kwargs', ARGV[5])
end
