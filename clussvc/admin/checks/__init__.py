"""Validation and completion of a change on the node that receives it, before it is proposed."""
