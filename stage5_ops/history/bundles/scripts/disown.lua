-- disown: takes a bundle from each owner that includes a project.
-- KEYS    8 stored  9 used  10 trash  11 lost  12 owners
-- ARGV    3 the bundle's id  4 the project
-- Returns nothing
local owners, kept = redis.call('HGET', KEYS[12], ARGV[3]), {}
if owners then
  for owner in string.gmatch(owners, '%S+') do
    if not string.find('+' .. owner .. '+', '+' .. ARGV[4] .. '+', 1, true) then
      kept[#kept + 1] = owner
    end
  end
  redis.call('HSET', KEYS[12], ARGV[3], table.concat(kept, ' '))
end
