"""Runs the tasks with `http`. The agent only starts `program/`, which makes the call."""
