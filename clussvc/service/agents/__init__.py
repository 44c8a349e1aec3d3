"""The service's interface for OCF agents: node attributes, membership and the state of clones."""
