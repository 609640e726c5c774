-- decide_trust: stores for the jobs of earlier releases whether they are trusted, unless that is known by now.
-- KEYS    per job, from 8 on: job:<id>
-- ARGV    per job, from 3 on: its digest if it is trusted, else ''
for at = 8, #KEYS do
  if fields(KEYS[at], 'revision') then
    redis.call('HSETNX', KEYS[at], 'trusted', ARGV[at - 5])
  end
end
