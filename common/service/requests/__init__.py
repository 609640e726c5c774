"""Requests to the REST API that the client library and the commands share. They load no models."""
