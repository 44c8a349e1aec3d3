"""Read-only views of the configuration, in the JSON-compatible form that the API returns."""
