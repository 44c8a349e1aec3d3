"""An example plug-in. This module stays empty, so that a command does not load the resource type."""
