"""Chooses the agent for each task: the strategies, and the pool of agents.

Start with `pool.AgentPool`, which the scheduler uses, and `lookup.load_strategies`.
"""
