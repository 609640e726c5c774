"""Open work in the console: its lists, closing it, and the question before it is done twice."""
