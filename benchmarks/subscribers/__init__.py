"""How late event subscribers learn that the node they were connected to has failed."""
