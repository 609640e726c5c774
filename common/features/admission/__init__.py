"""The checks that all work passes before it is stored."""
