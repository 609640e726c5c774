"""An agent that talks only to the API, over HTTPS, with its own credential."""
