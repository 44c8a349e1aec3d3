"""The operations on replicated PostgreSQL databases.

A private property of the replica records the phase of a restore, an upgrade or an adoption, and nodes keep journals.
They outlive the operation, so a new one can continue or revert what a failed operation or a killed client has left.
"""
