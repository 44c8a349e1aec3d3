"""The configuration of an NLB cluster: parameters, port rules and health probes, with parsing and validation.

The validation messages here and in :mod:`clussvc.nlb.control` must not be reworded. At functional level 0, ``apply``
stores them in the replicated configuration as refusals, so every release has to produce the same text.
"""
