"""Documentation tests: links, example commands, reference tables, wording and the site build."""
