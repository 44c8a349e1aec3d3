"""Linux processes: process trees, cgroups, and running as another user."""
