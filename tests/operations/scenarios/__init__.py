"""One module for each module of kinds. Every subclass of Scenario in them is interrupted at every request."""
