"""The console's page that imports a pasted crontab."""
