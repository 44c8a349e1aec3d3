"""The parts of a running service. Each connects the adapters of one subject to the core; ``parts`` creates them all."""
