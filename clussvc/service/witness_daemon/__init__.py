"""The witness daemon (``clussvc witness``), which breaks ties for many clusters from a machine outside them."""
