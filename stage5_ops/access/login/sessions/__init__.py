"""The routes and pages that list and end sessions."""
