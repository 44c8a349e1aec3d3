"""Data model: identifiers, states, the replicated configuration, messages and reports.

Everything here is a plain value of layer 0. All other packages use these types, and this package imports none of them.
"""
