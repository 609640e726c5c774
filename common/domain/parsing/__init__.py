"""Reads what people write: it accepts each spelling that has one meaning, and names the field of each error."""
