"""The logs of resources on one node: capture in spool files, collection with timestamps, and bounded storage."""
