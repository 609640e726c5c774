-- schedule: creates or replaces a schedule. Its times count from now on, and waiting runs are dropped.
-- KEYS    8 schedules:next  9 schedules:outcomes  10 its hash  11 its history
-- ARGV    from 3 on: id, revision as the caller saw it ('' for any, '0' for none), spec as JSON, its digest, overlap,
--         paused as JSON, since when its times count, the next time or '', when to check it (ms, or '' for never), its
--         source ('' leaves it as it is), its calendar or '', and the revision of that with which its times were computed
-- Returns {answer, revision}
--         OK; SAME: nothing changed; CONFLICT: it has another revision; NOT_FOUND: it was deleted; FENCED: a job owns it;
--         STALE_STATE: its calendar was changed or deleted
return write_schedule(8, 3)
