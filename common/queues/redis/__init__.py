"""The queue on a Redis list, and the bus on such lists."""
