"""The size of a checkpoint, which the service and the resource monitor must calculate alike."""


def checkpoint_size(content: str) -> int:
    """Return the decoded size in bytes of a checkpoint's base64 text."""
    return len(content) * 3 // 4 - content[-2:].count("=")
