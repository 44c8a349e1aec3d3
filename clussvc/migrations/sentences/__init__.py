"""The sentences of release 0.5.0, whose formats have no facts. No other package reads the product's own text."""
