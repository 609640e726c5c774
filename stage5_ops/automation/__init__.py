"""What runs, when, and who is notified: jobs, approvals, webhooks, calendars, late runs and notifications."""
