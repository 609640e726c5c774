"""The interfaces that single roles need: the bus, a scheduler's strategy, and the parts of an agent."""
