"""The entry point that a running service of release 0.3.0 starts for a domain job."""

from clussvc.service.job_main import main

if __name__ == "__main__":
    main("file-server")
