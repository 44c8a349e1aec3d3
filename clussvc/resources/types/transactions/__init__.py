"""The Distributed Transaction Coordinator type and its server process."""
