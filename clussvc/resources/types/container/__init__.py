"""The Container type (podman)."""
