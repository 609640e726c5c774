jobId: largest-files
description: Find the files that fill a disk
files: [disk_usage.py]
params:
  folder: {type: choice, choices: [/var/backups/postgres, /var/log], description: Where to search}
  top: {type: integer, min: 1, max: 100, default: 10, description: How many files to list}
task:
  type: CALL
  content: disk_usage:largest_files
  labels: {role: db}
  timeout: 10m
