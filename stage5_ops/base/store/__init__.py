"""The records that several groups of stage 5 read from Redis: one module for each kind."""
