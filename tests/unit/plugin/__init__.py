"""What resource types build on."""
