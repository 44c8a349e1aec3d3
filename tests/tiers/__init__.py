"""The machinery of ``script/test``: tiers and suites, their isolation, and their results."""
