"""What the declarations of several objects share."""
