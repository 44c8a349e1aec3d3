"""Facts about resources: their failures, what the owner does about them, and what keeps them from running."""
