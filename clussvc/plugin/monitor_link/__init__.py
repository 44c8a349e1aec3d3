"""The protocol of a resource monitor, and the end of it that the service and the test harness hold."""
