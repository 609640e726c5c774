"""The order in which a learner uses the tiny versions, the demos, the course and the real code."""
