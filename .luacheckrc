-- For the store's scripts: `luacheck common stage5_ops`. tests/common/store/test_scripts.py also checks them as linked.
std = 'lua51'
read_globals = { 'redis', 'cjson', 'KEYS', 'ARGV', 'space', 'by', 'hmget', 'decoded' }
max_line_length = 125
files['common/store/scripts/hooks.lua'] = { globals = { 'Hooks' } }
-- It defines names for the text that follows it.
files['common/store/scripts/prelude.lua'] = { unused = false }
