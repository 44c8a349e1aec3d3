"""The results of queries. Clients import them only for type checking, so they cost a command no time."""
