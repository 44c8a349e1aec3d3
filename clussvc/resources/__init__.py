"""The built-in resource types, their list and their templates."""
