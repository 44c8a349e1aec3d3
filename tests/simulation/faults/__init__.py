"""Fault injection: random steps and scripted faults."""
