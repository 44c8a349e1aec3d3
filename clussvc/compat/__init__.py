"""The only code that knows the sentences of earlier releases, or reads facts out of stored sentences."""
