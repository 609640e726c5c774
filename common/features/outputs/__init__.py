"""Reads what tasks have printed and returned, for people and for the tasks that need them."""
