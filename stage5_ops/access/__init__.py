"""Who may do what: tokens, login and secrets."""
