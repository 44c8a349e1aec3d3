"""The path at which the shims of a running monitor of release 0.3.0 start the client of the service's socket."""

import os
import runpy

if __name__ == "__main__":
    runpy.run_path(os.path.join(os.path.dirname(__file__), "../../sdk/sockets/service_client.py"), run_name="__main__")
