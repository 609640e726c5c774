"""Stage 4 in two short files: manager.py and api.py. `dts tiny 4` runs them with the agent and scheduler of stage 3."""
