-- agent_release: reads which release of dts an agent has. Writes nothing.
-- Returns {the boot that has the lease, its release}, each '' if it is unknown

local boot, release = hmget(KEYS[8], 'boot', 'version')
return { boot or '', release or '' }
