"""The features of stage 5 as Lua modules, which the core reaches through hooks.lua."""
