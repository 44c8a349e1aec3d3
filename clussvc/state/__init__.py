"""The replicated state: its updates, ``apply``, and the rules that ``apply`` checks."""
