"""The objects in the configuration.

Field names and enum values are part of the stored format and cannot be renamed.
"""
