"""Stage 3 in three short files: scheduler.py, agent.py and manager.py. `dts tiny 3` runs them."""
