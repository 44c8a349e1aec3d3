"""What the dependencies that paths imply mean for requests."""
