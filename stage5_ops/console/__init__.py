"""The frame of the web console: sessions, checks of requests, texts, formats, and updates of open pages."""
