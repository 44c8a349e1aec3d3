"""``cluster deploy``: changes of groups that are rolled out one instance at a time, and reverted if they fail."""
