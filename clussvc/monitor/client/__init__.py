"""The service's side of the resource monitors: starting, commanding and supervising their processes."""
