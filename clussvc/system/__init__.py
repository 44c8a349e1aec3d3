"""Linux interfaces that several adapters share: files, processes, networking and storage."""
