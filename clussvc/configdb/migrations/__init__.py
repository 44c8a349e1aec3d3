"""Schema migrations, which are applied when an older database is opened.

To add one, create a module in ``versions`` whose ``down_revision`` is the previous migration, and update
``tables.SCHEMA_REVISION``. A migration that changes the content of a configuration must clear ``applied.digest``,
because the old digest no longer matches. There are no downgrades: the database is rebuilt from the replicated log
instead.
"""
