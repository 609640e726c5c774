"""Stage 2 in two short files: agent.py and scheduler.py. `dts tiny 2` runs them."""
