-- decide_trust: stores for the jobs of earlier releases whether they are trusted, unless that is known by now.

-- A request is the hash of a job, and its digest if it is trusted, else ''.
local count = #KEYS - 7
local function request(n)
  return KEYS[7 + n], ARGV[2 + n]
end

for n = 1, count do
  local job, trusted = request(n)
  if hmget(job, 'revision') then
    redis.call('HSETNX', job, 'trusted', trusted)
  end
end
