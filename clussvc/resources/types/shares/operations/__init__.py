"""The operations that join and leave an Active Directory domain."""
