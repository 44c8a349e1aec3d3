"""Resource types as the service uses them: inspection, registration, readiness check and resource test."""
