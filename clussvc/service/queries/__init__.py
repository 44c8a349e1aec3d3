"""Node queries: the fan-out RPC for facts that only each node knows, and its topics."""
