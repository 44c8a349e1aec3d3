"""The Raft log of a majority node set, built on PySyncObj. ``api`` is its public interface."""
