"""The node core: turns events into actions, with no clock, thread, socket or file."""
