"""``cluster monitor``: the first page of the cluster, live in the terminal."""
