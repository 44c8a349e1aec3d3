"""What a monitoring system and a load balancer ask a node over HTTP."""
