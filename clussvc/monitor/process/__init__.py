"""Starting, tracking and reaping the processes of resources."""
