"""The role `runner`, which may only run, cancel and read the runs of certain jobs."""
