"""Where options store values in click's context, for code that must not import the options."""

API_URL = "dts.api_url"
"""The key for the value of --api-url."""
PROJECT = "dts.project"
"""The key for the value of --project or DTS_PROJECT."""
