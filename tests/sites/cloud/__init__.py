"""Addresses that a cloud API moves. botocore runs only in the namespaces of a lab, which have no route out."""
