"""Values: identifiers, states, the configuration, messages, reports and ports."""
