"""The configuration of an NLB cluster: parameters, port rules and health probes, with parsing and validation."""
