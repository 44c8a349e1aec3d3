"""The NLB host process, which runs the convergence machine on an interface, and the service's manager of it."""
