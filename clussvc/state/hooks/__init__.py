"""The arguments and results of the hooks with which a type judges its resources; see docs/plugins/checks.md."""
