"""What a patch run verifies on its nodes."""
