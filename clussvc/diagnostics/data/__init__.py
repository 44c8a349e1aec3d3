"""The data of groups: where they are, which nodes have them, and what a crash would lose."""
