"""The witness daemon and object storage as the witness of real clusters."""
