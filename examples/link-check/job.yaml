jobId: link-check
description: Check every night that the shop answers
files: [src/, pyproject.toml, uv.lock]
params:
  url: {default: 'https://shop.example.com'}
task: {type: CALL, content: 'link_check.nightly:check', dependencies: project}
schedule: {cron: 0 3 * * *, timezone: Europe/Berlin}
