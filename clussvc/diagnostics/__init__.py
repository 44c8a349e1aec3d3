"""Pure rules that find problems, and their views: status, explain, validate and history."""
