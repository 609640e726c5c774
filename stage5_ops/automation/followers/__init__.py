"""Shows which jobs and runs follow each other through `after`. jobs/flows/followers.py starts them."""
