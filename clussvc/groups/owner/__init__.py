"""The owner's side of groups: starting and stopping the resources of the groups that this node owns."""
