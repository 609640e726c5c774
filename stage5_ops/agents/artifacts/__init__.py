"""The agent's side of artifacts: collecting, the spool, uploads, and downloads for $TASK_NEEDS."""
