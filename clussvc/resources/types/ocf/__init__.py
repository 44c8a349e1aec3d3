"""The OCF Agent type, which runs Pacemaker's resource agents."""
