-- retention_time: returns the time from which the age of data is counted before it is deleted.
-- KEYS    none of its own
-- Returns the time in ms; '0' while deletion waits, so that nothing is old enough
return deletion_waits() and '0' or now_text
