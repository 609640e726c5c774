-- disown: takes a bundle from each owner that includes a project.
-- Returns nothing

local owners = KEYS[12]
local bundle, project = unpack(ARGV, 3, 4)

local its_owners, kept = redis.call('HGET', owners, bundle), {}
if its_owners then
  for owner in string.gmatch(its_owners, '%S+') do
    if not string.find('+' .. owner .. '+', '+' .. project .. '+', 1, true) then
      kept[#kept + 1] = owner
    end
  end
  redis.call('HSET', owners, bundle, table.concat(kept, ' '))
end
