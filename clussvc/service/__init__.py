"""The cluster service daemon: wiring, main loop, and the entry points of its processes."""
