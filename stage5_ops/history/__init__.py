"""What has happened: runs, the archive, artifacts and the search in logs."""
