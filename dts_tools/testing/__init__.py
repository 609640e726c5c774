"""The pytest fixture `dts_stage`, which runs a stage on fakeredis. docs/replay.md explains it."""
