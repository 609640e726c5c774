"""What runs, when, and who is told: jobs, approvals, webhooks, calendars, late runs and notifications."""
