"""Lists and counts of archived tasks, in a time that does not depend on their number."""
