"""Who may use the API: tokens, roles, rate limits, and the log of refusals."""
