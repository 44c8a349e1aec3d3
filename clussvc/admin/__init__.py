"""The API's server, handlers and client; metrics; finding installed packages."""
