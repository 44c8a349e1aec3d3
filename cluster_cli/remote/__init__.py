"""Work over ssh on machines that are not nodes yet, or whose service does not run."""
