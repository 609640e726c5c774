"""Login by OpenID Connect, with roles from the provider's groups."""
