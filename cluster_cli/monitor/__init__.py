"""``cluster monitor``: a live overview of the cluster in the terminal."""
