"""The values and texts that commands return. The front ends print them."""
