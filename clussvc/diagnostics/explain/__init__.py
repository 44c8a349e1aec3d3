"""Explanations of the present state, which follow problems to their causes."""
