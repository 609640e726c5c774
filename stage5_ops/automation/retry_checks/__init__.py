"""What a retry or a backfill does and leaves undone: its order, its obstacles, and work that it repeats. Internal."""
