"""Node setup: creating, joining, recovering and leaving a cluster; the configuration file, quorum choice and force
quorum.
"""
