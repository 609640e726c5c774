"""All that talks to the provider. Only this folder imports Authlib and joserfc."""
