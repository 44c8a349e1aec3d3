"""What equal GTIDs do not prove: that a server has the same rows and settings as the others, and can commit."""
