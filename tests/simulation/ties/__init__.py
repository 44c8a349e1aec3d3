"""Scenarios for the tie-breakers: the witness, dynamic votes, fencing, and the ranking that they share."""
