"""The events of groups, and the reasons for their placement."""
