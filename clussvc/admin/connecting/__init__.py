"""How a client finds a node that answers, and notices one that has stopped answering."""
