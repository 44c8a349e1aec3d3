"""The descriptions of forms, derived from declarations."""
