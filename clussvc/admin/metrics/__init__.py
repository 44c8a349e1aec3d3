"""Prometheus metrics and HTTP health checks for load balancers."""
