"""Problems: lasting conditions that need a person."""
