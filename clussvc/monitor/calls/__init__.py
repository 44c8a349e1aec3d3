"""Execution of entry point calls: worker threads, throttling and timeouts."""
