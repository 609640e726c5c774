"""The texts that explain the Lua script of each stage."""
