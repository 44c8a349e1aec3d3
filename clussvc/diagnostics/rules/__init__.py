"""Rules that find the present problems of a cluster. Every interface reports their results."""
