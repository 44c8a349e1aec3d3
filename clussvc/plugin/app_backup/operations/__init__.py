"""The operations of application backups, and the parts that deployments share with them."""
