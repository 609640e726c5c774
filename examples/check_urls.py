# /// script
# requires-python = ">=3.10"
# dependencies = ["urllib3>=2.2,<3"]
# ///
# ruff: noqa: T201
"""Requests each URL in its arguments, and fails unless all of them answer. The agent installs urllib3 for it."""

import sys

import urllib3

failed = False
for url in sys.argv[1:]:
    try:
        status = urllib3.request("GET", url, timeout=10, retries=2).status
    except urllib3.exceptions.HTTPError as error:
        print(url, error)
        failed = True
    else:
        print(url, status)
        failed |= status >= 400
sys.exit(1 if failed else 0)
