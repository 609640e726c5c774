"""What has happened: runs, the archive, artifacts, bundles and the search in logs."""
